mod evidence;
mod releases;
