"""The servers that the programs talk to."""
