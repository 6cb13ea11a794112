#pragma once
#include "system.h"

/*
 * Runs a program to its end, and adds what it prints to `output`. The program is killed when the
 * launcher ends, or after a minute. Returns the status of wait(2), which is 0 for success, or an error
 * if no process could be made.
 */
long child_run(const char *path, char *const arguments[], char *const environment[], struct text *output);
