/**
 * Splits shell scripts into commands, so that tests can check the commands in the documentation. Only the shell syntax
 * that the documentation uses is supported.
 */

/** A simple command. `words` holds the program name and its arguments, without quotes. */
export type ShellCommand = {
  /** The `NAME=value` assignments before the command. */
  readonly variables: Readonly<Record<string, string>>;
  readonly words: readonly string[];
};

/**
 * Matches one token: a quoted string, substitution or escape (`part`), a comment, a command separator (`end`), a
 * redirection, whitespace (`blank`) or plain text.
 */
const TOKEN =
  /(?<part>'[^']*'|"(?:\\[\s\S]|[^"\\])*"|[$<]\((?:'[^']*'|"[^"]*"|[^()'"])*\)|\\[^\n])|(?<comment>(?<=^|\s)#.*)|(?<end>\n|&&|\|\|?|;)|(?<redirect>[0-9]*[<>]+&?)|(?<blank>\\\n|[^\S\n]+)|(?<plain>[^\s'"\\;|<>&$]+|[\s\S])/gm;
const SUBSTITUTION = /[$<]\(((?:'[^']*'|"[^"]*"|[^()'"])*)\)/g;
/** Keywords and wrappers that are followed by the actual command. */
const COMMAND_PREFIXES = new Set(['sudo', 'until', 'while', 'if', 'then', 'do', 'else', '!', '{', '(', 'exec']);

/** Returns every simple command of a script, including those in `$(…)` and `<(…)`. */
export const parseShellCommands = (script: string): readonly ShellCommand[] => {
  const commands: string[][] = [[]];
  const nestedCommands: ShellCommand[] = [];
  let word: string | null = null;
  let isRedirectTarget = false;
  const endWord = (): void => {
    if (word !== null && !isRedirectTarget) commands.at(-1)?.push(word);
    if (word !== null) isRedirectTarget = false;
    word = null;
  };
  for (const { groups = {} } of script.matchAll(TOKEN)) {
    const { part, end, redirect, blank, plain, comment } = groups;
    if (comment !== undefined) continue;
    if (end !== undefined || redirect !== undefined || blank !== undefined) endWord();
    if (end !== undefined) commands.push([]);
    if (redirect !== undefined) isRedirectTarget = true;
    if (part !== undefined && !part.startsWith("'"))
      nestedCommands.push(...[...part.matchAll(SUBSTITUTION)].flatMap(([, inner = '']) => parseShellCommands(inner)));
    if (part !== undefined || plain !== undefined) word = (word ?? '') + (plain ?? unquote(part ?? ''));
  }
  endWord();
  return [...commands.map(toCommand), ...nestedCommands].filter(
    ({ words, variables }) => words.length > 0 || Object.keys(variables).length > 0,
  );
};

const unquote = (part: string): string => (/^['"]/.test(part) ? part.slice(1, -1) : part);

const toCommand = (tokens: readonly string[]): ShellCommand => {
  const variables: Record<string, string> = {};
  const words = [...tokens];
  while (words.length > 0) {
    const [, name, value = ''] = /^([A-Za-z_]+)=([\s\S]*)$/.exec(words[0] ?? '') ?? [];
    if (name === undefined && !COMMAND_PREFIXES.has(words[0] ?? '')) break;
    if (name !== undefined) variables[name] = value;
    words.shift();
  }
  return { variables, words };
};
