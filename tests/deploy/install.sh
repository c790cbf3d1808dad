#!/usr/bin/env bash
# Installs pinned versions of the tools that check and run the pipeline integrations in deploy/, into
# $PARALLAX_IAC_DIR (default: ~/.cache/parallax/iac). Needs python3 with venv, and micromamba
# for the tools from conda-forge.
set -euo pipefail

conda=(terraform=1.15.5 opentofu=1.11.5 actionlint=1.7.12 act=0.2.87)
python=(ansible-core==2.19.15 ansible-lint==26.11.0 zizmor==1.33.1 check-jsonschema==0.39.0)
command -v micromamba >/dev/null || conda=()

dir=${PARALLAX_IAC_DIR:-$HOME/.cache/parallax/iac}
stamp="${conda[*]} ${python[*]}"
mkdir -p "$dir"
# Wait for another run that is still installing.
exec 8>"$dir/lock"
flock 8
[ "$(cat "$dir/complete" 2>/dev/null)" != "$stamp" ] || exit 0

rm -rf "$dir/complete" "$dir/conda" "$dir/python"
if [ "${#conda[@]}" -gt 0 ]; then
  micromamba create --quiet --yes --prefix "$dir/conda" --override-channels -c conda-forge "${conda[@]}"
else
  echo "Terraform, OpenTofu, actionlint and act are not installed because they need micromamba (https://mamba.readthedocs.io)" >&2
fi
python3 -m venv "$dir/python"
"$dir/python/bin/pip" install --quiet --disable-pip-version-check "${python[@]}"
echo "$stamp" >"$dir/complete"
echo "pipeline tools: installed in $dir"
