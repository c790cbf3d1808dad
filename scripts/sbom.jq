# Converts `cargo tree` lines of the form `crate vVERSION…|licence` into a CycloneDX 1.5 document.
# The first line is the package itself.
def crate:
  capture("^(?<name>\\S+) v(?<version>\\S+)(?<origin>[^|]*)\\|(?<licence>.*)$");

[inputs | crate] as $crates
| {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: {
      component: {
        type: "application",
        name: $name,
        version: $crates[0].version,
        licenses: [{expression: $crates[0].licence}],
        properties: [{name: "revision", value: $revision}]
      }
    },
    components: (
      $crates[1:]
      # Skip workspace crates, which `cargo tree` prints with a local path.
      | map(select(.origin | test("\\(/") | not))
      | unique_by([.name, .version])
      | map({
          type: "library",
          "bom-ref": "pkg:cargo/\(.name)@\(.version)",
          name,
          version,
          purl: "pkg:cargo/\(.name)@\(.version)",
          licenses: [{expression: (.licence | gsub("\\s*/\\s*"; " OR "))}]
        })
      + ($others | unique)
    )
  }
