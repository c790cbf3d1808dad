mod evidence;
mod releases;
mod restore;
mod series;
