# bash.awk - writes a completion for bash. Needs flags.awk.

function add(list, word) { return list == "" ? word : list " " word }

function add_case(pattern, action) {
    cases = cases "    " pattern ")\n        " action "\n        return\n        ;;\n"
}

$1 == "command" {
    commands = add(commands, $2)
    if (verbs($4) != "") {
        actions = actions "        " $2 ") words=\"" verbs($4) "\" ;;\n"
    }
}
$1 == "flag" {
    read_flag($2)
    all_flags[++flag_count] = "--" long
    pattern = "--" long (short == "" ? "" : " | -" short)
    words = choices($3)
    if (words != "") {
        add_case(pattern, "mapfile -t COMPREPLY < <(compgen -W \"" words "\" -- \"$cur\")")
    } else if (is_file()) {
        files = files (files == "" ? "" : " | ") pattern
    } else if (kind != "") {
        values = values (values == "" ? "" : " | ") pattern
    }
}
END {
    for (i = 1; i <= flag_count; i++) {
        flags = all_flags[i] in is_special ? flags : add(flags, all_flags[i])
    }
    add_case(files, "compopt -o filenames\n        mapfile -t COMPREPLY < <(compgen -f -- \"$cur\")")
    add_case(values, ": # only the user knows the value")
    printf "# Completion of %s for bash. Made from %s --help; do not edit.\n", program, program
    printf "_%s() {\n    local cur=${COMP_WORDS[COMP_CWORD]} words=\"%s\" flags= form= own= word\n", program, commands
    printf "    COMPREPLY=()\n    case ${COMP_WORDS[COMP_CWORD - 1]} in\n%s    esac\n", cases
    if (commands != "") {
        # A command is followed by its verbs, and a verb by no further word of ours.
        print "    for word in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do"
        print "        [[ \" $words \" == *\" $word \"* ]] || continue"
        print "        form+=\"$word \""
        printf "        case $word in\n%s        *) words= ;;\n        esac\n    done\n", actions
        print "    case $form in"
        for (i = form_count; i >= 1; i--) { # the verbs of a command before the command
            printf "    \"%s \"*) own=\"%s\" ;;\n", forms[i], flags_of[forms[i]]
        }
        print "    esac"
    }
    printf "    [[ -n $words && $cur != -* ]] || flags=\" %s $own\"\n", flags
    print "    mapfile -t COMPREPLY < <(compgen -W \"$words $flags\" -- \"$cur\")"
    if (commands != "") {
        print "    if [ -z \"$words\" ] && [[ $cur != -* ]]; then"
        print "        compopt -o filenames"
        print "        mapfile -t COMPREPLY < <(compgen -f -- \"$cur\")\n    fi"
    }
    printf "}\ncomplete -F _%s %s\n", program, program
}
