# fish completion for quorumfs. It covers the commands, options and mount options that --help lists.

# Prints the Nth word before the cursor. Word 1 is the program, and word 2 is its command.
function __quorumfs_word
    set -l words (commandline -opc)
    set -q words[$argv[1]]; and echo -- $words[$argv[1]]
end

function __quorumfs_commands
    for line in (quorumfs --help | string match -r '^  [a-z]+ .*')
        echo (string match -r '[a-z]+' -- $line)\t(string replace -r '^ +[a-z]+ +' '' -- $line)
    end
end

function __quorumfs_options
    for line in (quorumfs (__quorumfs_word 2) --help 2>/dev/null | string match -r '^  --?[a-zA-Z].*')
        set -l parts (string match -r '^  (.*?) {2,}(.*)' -- $line)
        for option in (string split ', ' -- $parts[2])
            echo (string replace -r '=.*' '=' -- $option)\t$parts[3]
        end
    end
end

# Prints the paths that begin with a word as it was typed. Fish reads a candidate up to a tab or a newline, so a name
# that contains one would be offered as another name, and is left out.
function __quorumfs_paths
    set -l start (string unescape -- "$argv[1]")
    for path in "$start"*
        string match -qr '[\t\n]' -- $path; and continue
        test -d "$path"; and set path $path/
        printf '%s\n' $path
    end
end

# Completes the last item in a comma-separated list of mount options. Options such as store= and log= take a path.
function __quorumfs_mount_options
    set -l token (string replace -r '^--options=' '' -- "$argv[1]")
    set -l before (string match -r '^.*,' -- "$token")
    set -l name (string match -r '^(?:store|node[0-9]+|log|\w*cert|key|\w+_file)=' -- \
      (string replace -r '^.*,' '' -- "$token"))
    set -l prefix (string match -r '^--options=' -- "$argv[1]")
    if set -q name[1]
        for path in (__quorumfs_paths (string replace -r '^(.*,)?[^=]*=' '' -- $token))
            echo "$prefix$before$name$path"
        end
        return
    end
    for line in (quorumfs mount --help | sed -n '/^Mount options/,$p' | string match -r '^  [a-z].*')
        set -l parts (string match -r '^  (.*?)(?: {2,}(.*))?$' -- $line)
        for option in (string match -v '...' -- (string split ', ' -- $parts[2]))
            echo "$prefix$before"(string replace -r '=[A-Z]+$' '=' -- $option)\t"$parts[3]"
        end
    end
end

function __quorumfs_arguments
    set -l words (commandline -opc)
    set -l token (commandline -ct)
    switch "$words[2] $words[-1]"
        case 'mount -o' 'mount --options' 'with -o' 'with --options' 'takeover -o' 'takeover --options'
            __quorumfs_mount_options $token
            return
        case 'put -t' 'put -i' 'delete -t' 'delete -i' 'watch -n' '* --exec' 'watch --since' 'watch --debounce' \
            '* --batch' 'sync --check' '* --wait' 'top -n' 'top -d' '* --timestamp' '* --if-timestamp' \
            '* --ttl' '* --count' '* --delay' '* --exclude' 'lock -w' 'lock --timeout' 'put --mode' 'import --index'
            return
    end
    switch $token
        case '--options=*'
            __quorumfs_mount_options $token
            return
        case '-*'
            __quorumfs_options
            return
    end
    set -l arguments (string match -v -- '-*' $words[3..-1])
    contains -- "$words[2] $words[3]" 'lock --wait' 'lock -w' 'lock --timeout'; and set -e arguments[1]
    # In "nodes N STATE" the path is omitted, so the state comes one position earlier.
    string match -qr '^nodes/[0-9]' -- "$words[2]/$arguments[1]"; and set -p arguments .
    # The path of "snapshot" may come before the action.
    string match -qr '^snapshot .*[/.]' -- "$words[2] $arguments[1]"; and set -e arguments[1]
    switch $words[2](count $arguments)
        case nodes1
            command ls $arguments[1]/.quorumfs/nodes 2>/dev/null | string match -r '^[0-9]+$'
        case nodes(seq 2 65)
            printf '%s\n' up down crash evict replace
        case 'config*'
            quorumfs config --help | string replace -rf '^  ([a-z_]+)[=,].*' '$1='
            set -q arguments[1]; or __fish_complete_directories $token
        case txn(seq 1 600)
            printf '%s\n' check put load delete ttl mode
        case snapshot0
            printf '%s\n' create list delete
        case partition1
            echo heal
        case lock1
            __fish_complete_command
        case put0 'get*' delete0 'undelete*' log0 diff1 diff2 'restore*' watch0 'lock*' import1
            __quorumfs_paths "$token"
        case 'takeover*'
        case 'with*'
            __fish_complete_subcommand --fcs-skip=2
        case '*0' 'apply*' sync1 copy1 snapshot1 snapshot2
            __fish_complete_directories $token
    end
end

complete -c quorumfs -f
complete -c quorumfs -n 'not __quorumfs_word 2 >/dev/null' -a '(__quorumfs_commands)'
complete -c quorumfs -n 'not __quorumfs_word 2 >/dev/null' -s h -l help -d 'show the help'
complete -c quorumfs -n 'not __quorumfs_word 2 >/dev/null' -s V -l version -d 'show the version'
complete -c quorumfs -n '__quorumfs_word 2 >/dev/null' -a '(__quorumfs_arguments)'
