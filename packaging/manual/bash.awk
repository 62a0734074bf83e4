# bash.awk - writes a completion for bash. Needs flags.awk.

function add(list, word) { return list == "" ? word : list " " word }

function add_case(pattern, action) {
    cases = cases "    " pattern ")\n        " action "\n        return\n        ;;\n"
}

$1 == "entry" && lists_commands {
    split($2, parts, " ")
    commands = add(commands, parts[1])
    if (verbs($2) != "") {
        actions = actions "        " parts[1] ") words=\"" verbs($2) "\" ;;\n"
    }
}
$1 == "entry" && !lists_commands && read_flag($2) {
    flags = add(flags, "--" long)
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
    add_case(files, "compopt -o filenames\n        mapfile -t COMPREPLY < <(compgen -f -- \"$cur\")")
    add_case(values, ": # only the user knows the value")
    printf "# Completion of %s for bash. Made from %s --help; do not edit.\n", program, program
    printf "_%s() {\n    local cur=${COMP_WORDS[COMP_CWORD]} words=\"%s\" flags= word\n", program, commands
    printf "    COMPREPLY=()\n    case ${COMP_WORDS[COMP_CWORD - 1]} in\n%s    esac\n", cases
    if (commands != "") {
        # A command is followed by its verbs, and a verb by no further word of ours.
        print "    for word in \"${COMP_WORDS[@]:1:COMP_CWORD-1}\"; do"
        print "        [[ \" $words \" == *\" $word \"* ]] || continue"
        printf "        case $word in\n%s        *) words= ;;\n        esac\n    done\n", actions
    }
    printf "    [[ -n $words && $cur != -* ]] || flags=\" %s\"\n", flags
    print "    mapfile -t COMPREPLY < <(compgen -W \"$words $flags\" -- \"$cur\")"
    if (commands != "") {
        print "    if [ -z \"$words\" ] && [[ $cur != -* ]]; then"
        print "        compopt -o filenames"
        print "        mapfile -t COMPREPLY < <(compgen -f -- \"$cur\")\n    fi"
    }
    printf "}\ncomplete -F _%s %s\n", program, program
}
