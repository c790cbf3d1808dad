"""The stories by topic. Every module of this package is a topic, and lists its stories in `STORIES`."""

import importlib
import pkgutil

from story import Story

TOPICS: dict[str, list[Story]] = {
    module.name: importlib.import_module(f"{__name__}.{module.name}").STORIES
    for module in pkgutil.iter_modules(__path__)
}
STORIES = [story for stories in TOPICS.values() for story in stories]

assert len({story.name for story in STORIES}) == len(STORIES), "two stories have the same name"
