mod evidence;
mod releases;
mod restore;
