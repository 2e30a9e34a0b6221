/** `kmmr completion` and `kmmr manual`: both are made of the commands themselves, so that they know what those know. */
import { Argument, Command } from "commander";
import { outputOption, withExamples } from "./output-option.ts";

interface KnownCommand {
  /** As it is typed. */
  readonly path: string;
  readonly command: Command;
}

/** All commands, each before those below it. */
function allCommands(command: Command, path = command.name()): KnownCommand[] {
  const below = command.commands.flatMap((child) => allCommands(child, `${path} ${child.name()}`));
  return [{ path, command }, ...below];
}

function rootOf(command: Command): Command {
  return command.parent === null ? command : rootOf(command.parent);
}

const flagsOf = ({ options }: Command): string[] =>
  options.flatMap(({ short, long }) => [short, long].filter((flag) => flag != null));

function bashScript(program: Command): string {
  const commands = allCommands(program);
  const name = program.name();
  const paths = commands.slice(1).map(({ path }) => `"${path}"`);
  const words = commands.map(({ path, command }) => {
    const below = command.commands.map((child) => child.name());
    return `    "${path}") words="${[...below, ...flagsOf(command), "--help"].join(" ")}" ;;`;
  });
  const values = commands.flatMap(({ path, command }) =>
    command.options.flatMap((option) =>
      option.argChoices === undefined
        ? []
        : [option.short, option.long]
            .filter((flag) => flag != null)
            .map((flag) => `    "${path} ${flag}") words="${option.argChoices!.join(" ")}" ;;`),
    ),
  );
  return `# Completion of ${name} for bash: source <(${name} completion bash)
_${name}() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD - 1]} path=${name} words= i
  for ((i = 1; i < COMP_CWORD; i++)); do
    case "$path \${COMP_WORDS[i]}" in
    ${paths.join(" | ")}) path="$path \${COMP_WORDS[i]}" ;;
    esac
  done
  case "$path" in
${words.join("\n")}
  esac
  case "$path $previous" in
${values.join("\n")}
  esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}
complete -o default -F _${name} ${name}
`;
}

/** zsh runs what is made for bash. */
function zshScript(program: Command): string {
  return `whence compdef >/dev/null || { autoload -U compinit && compinit; }\nautoload -U +X bashcompinit && bashcompinit\n${bashScript(program)}`;
}

const quoted = (text: string): string => `'${text.replace(/[\\']/g, "\\$&")}'`;

function fishScript(program: Command): string {
  const name = program.name();
  const lines = allCommands(program).flatMap(({ path, command }) => {
    const [, ...parents] = path.split(" ");
    const below = command.commands.map((child) => child.name());
    const seen = parents.map((parent) => `__fish_seen_subcommand_from ${parent}`);
    const none = below.length === 0 ? [] : [`not __fish_seen_subcommand_from ${below.join(" ")}`];
    const when = [...seen, ...none].join("; and ") || "true";
    const children = command.commands.map(
      (child) =>
        `complete -c ${name} -n ${quoted(when)} -a ${child.name()} -d ${quoted(child.description())}`,
    );
    const options = command.options.map(({ short, long, description, argChoices, required }) => {
      const flags = `${short == null ? "" : ` -s ${short.slice(1)}`}${long == null ? "" : ` -l ${long.slice(2)}`}`;
      const values =
        argChoices === undefined ? (required ? " -r" : "") : ` -x -a ${quoted(argChoices.join(" "))}`;
      return `complete -c ${name} -n ${quoted(when)}${flags}${values} -d ${quoted(description)}`;
    });
    return [...children, ...options];
  });
  return `# Completion of ${name} for fish: ${name} completion fish | source\n${lines.join("\n")}\n`;
}

const SCRIPTS = { bash: bashScript, zsh: zshScript, fish: fishScript } as const;
type Shell = keyof typeof SCRIPTS;

/** What `--help` prints. */
function helpOf(command: Command): string {
  let text = "";
  const before = command.configureOutput();
  command.configureOutput({ ...before, writeOut: (part) => (text += part), getOutHelpWidth: () => 78 });
  command.outputHelp();
  command.configureOutput(before);
  return text;
}

/** Text as it is, in the language of manual pages. */
function roff(text: string): string {
  return text
    .replace(/\\/g, "\\e")
    .replace(/-/g, "\\-")
    .replace(/^([.'])/gm, "\\&$1");
}

/** The manual page: the help of every command. */
export function manualPage(program: Command, version: string): string {
  const [first, ...others] = allCommands(program);
  const sections = others.map(
    ({ path, command }) => `.SS ${roff(path)}\n.nf\n${roff(helpOf(command).trimEnd())}\n.fi\n`,
  );
  const name = program.name();
  return `.TH ${name.toUpperCase()} 1 "" "${name} ${version}" "User Commands"
.SH NAME
${name} \\- ${roff(program.description())}
.SH SYNOPSIS
.nf
${roff(helpOf(first!.command).trimEnd())}
.fi
.SH COMMANDS
${sections.join("")}`;
}

/** The `completion` command. */
export function completionCommand(): Command {
  const command = new Command("completion")
    .description("print what has a shell complete commands and options")
    .addArgument(new Argument("<shell>").choices(Object.keys(SCRIPTS)))
    .addOption(outputOption())
    .action((shell: Shell, { output }: { readonly output: string }, self: Command) => {
      const script = SCRIPTS[shell](rootOf(self));
      process.stdout.write(output === "json" ? `${JSON.stringify({ shell, script })}\n` : script);
    });
  return withExamples(command, [
    "source <(kmmr completion bash)                # in ~/.bashrc",
    "source <(kmmr completion zsh)                 # in ~/.zshrc",
    "kmmr completion fish > ~/.config/fish/completions/kmmr.fish",
  ]);
}

/** The `manual` command. */
export function manualCommand(version: string): Command {
  const command = new Command("manual")
    .description("print the manual page, with the help of every command")
    .addOption(outputOption())
    .action(({ output }: { readonly output: string }, self: Command) => {
      const page = manualPage(rootOf(self), version);
      process.stdout.write(output === "json" ? `${JSON.stringify({ page })}\n` : page);
    });
  return withExamples(command, ["kmmr manual | man -l -", "kmmr manual > /usr/local/share/man/man1/kmmr.1"]);
}
