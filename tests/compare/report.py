"""Prints the builds' results side by side."""

from collections import Counter
from collections.abc import Mapping, Sequence

from result import Result, Variation
from story import Story

# The heading of each figure, by its field in `Result` and `Variation`.
FIGURES = {
    "pages": "pages",
    "warnings": "warnings",
    "messages": "messages",
    "seconds_to_page": "to page",
    "seconds_to_resolution": "to resolve",
    "downtime_seconds": "downtime",
}
LEGEND = "Times are in seconds. * marks a difference beyond the story's usual variation."


def differences(results: Sequence[Result], variation: Variation) -> set[str]:
    """Returns the fields in which the first and the last result differ by more than usual."""
    first, last = results[0], results[-1]
    found = set()
    for name in FIGURES:
        before, after = getattr(first, name), getattr(last, name)
        if before is None or after is None:
            if before != after:
                found.add(name)
        elif abs(after - before) > getattr(variation, name):
            found.add(name)

    if first.exit_statuses != last.exit_statuses:
        found.add("exit_statuses")
    return found


def row(build: str, judgement: str, cells: Sequence[str]) -> str:
    return (f"  {build:<10}{judgement:<10}" + "".join(f"{cell:>12}" for cell in cells)).rstrip()


def cells(result: Result, marked: set[str]) -> list[str]:
    values = {name: getattr(result, name) for name in FIGURES}
    values["exit_statuses"] = ",".join(map(str, result.exit_statuses)) or None
    return [f"{'-' if value is None else value}{'*' if name in marked else ' '}" for name, value in values.items()]


def print_story(story: Story, results: Mapping[str, Result], marked: set[str], is_verbose: bool) -> None:
    print(f"{story.name}: {story.description}")
    print(row("", "", [f"{heading} " for heading in (*FIGURES.values(), "exit")]))
    for build, result in results.items():
        print(row(build, result.judgement, cells(result, marked)))

    for build, result in results.items():
        for problem in filter(None, (*result.faults, result.error)):
            print(f"  {build}: {problem}")
    if is_verbose:
        for build, result in results.items():
            for line in result.timeline:
                print(f"    {build:<10}{line}")
    print()


def print_report(stories: Sequence[Story], builds: Mapping[str, Mapping[str, Result]], is_verbose: bool) -> None:
    """`builds` has each build's results by story."""
    different = []
    for story in stories:
        results = {build: by_story[story.name] for build, by_story in builds.items()}
        marked = differences(list(results.values()), story.variation)
        print_story(story, results, marked, is_verbose)
        if marked:
            different.append(story.name)

    print(LEGEND)
    if different:
        print(f"different: {', '.join(different)}")
    for build, by_story in builds.items():
        counts = Counter(result.judgement for result in by_story.values())
        print(f"{build}: right in {counts['right']} of {len(stories)} stories")
        for judgement in ("wrong", "not judged"):
            if names := [name for name, result in by_story.items() if result.judgement == judgement]:
                print(f"  {judgement}: {', '.join(names)}")
