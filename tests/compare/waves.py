"""Divides the stories into waves, which are played one after another."""

from collections.abc import Sequence

from story import Story

# Two cores can play this load with two builds. Above it, probes are slow in stories that expect fast ones.
MAX_LOAD = 72


def plan_waves(stories: Sequence[Story]) -> list[list[Story]]:
    """A wave lasts as long as its longest story, so the long stories are placed first and share one."""
    waves: list[list[Story]] = []
    for story in sorted(stories, key=lambda story: (story.setup.value, not story.has_route, -story.end, story.load)):
        if not waves or not fits(story, waves[-1]):
            waves.append([])
        waves[-1].append(story)
    return waves


def fits(story: Story, wave: Sequence[Story]) -> bool:
    """One route ends the default route for the whole mesh, so stories with and without routes stay apart."""
    is_alike = (story.has_route, story.setup) == (wave[0].has_route, wave[0].setup)
    return is_alike and sum(other.load for other in wave) + story.load <= MAX_LOAD
