"""Divides the stories into waves, which are played one after another."""

from collections.abc import Sequence

from story import Story

# Two cores can play this load with two builds. Above it, probes are slow in stories that expect fast ones.
MAX_LOAD = 72


def plan_waves(stories: Sequence[Story]) -> list[list[Story]]:
    """A wave lasts as long as its longest story, so the long stories are placed first and share one."""
    waves: list[list[Story]] = []
    for story in sorted(stories, key=lambda story: (-story.end, story.load)):
        if not waves or sum(other.load for other in waves[-1]) + story.load > MAX_LOAD:
            waves.append([])
        waves[-1].append(story)
    return waves
