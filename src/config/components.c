/*
 * components.c - holds the list that cmake/components.cmake gives to the build.
 */
#include "grapevine/config/components.h"

static const char text[] = {
#embed "components.txt" suffix(, )
    '\0'};

const char *gv_components_text(void)
{
    return text;
}
