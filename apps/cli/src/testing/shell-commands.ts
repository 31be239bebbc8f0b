/** Command lines as a shell would split them: enough of its grammar for what stands in documents. */

export type ShellCommand = {
  /** NAME=value before the command. */
  readonly variables: Readonly<Record<string, string>>;
  readonly words: readonly string[];
};

/** Quotes, `$(…)` and `<(…)` as one; then what ends a command, redirects, blanks, and all else. */
const TOKEN =
  /(?<part>'[^']*'|"(?:\\[\s\S]|[^"\\])*"|[$<]\((?:'[^']*'|"[^"]*"|[^()'"])*\)|\\[^\n])|(?<comment>(?<=^|\s)#.*)|(?<end>\n|&&|\|\|?|;)|(?<redirect>[0-9]*[<>]+&?)|(?<blank>\\\n|[^\S\n]+)|(?<plain>[^\s'"\\;|<>&$]+|[\s\S])/gm;
const WITHIN = /[$<]\(((?:'[^']*'|"[^"]*"|[^()'"])*)\)/g;
/** Words after which another command follows. */
const LEADS = new Set(['sudo', 'until', 'while', 'if', 'then', 'do', 'else', '!', '{', '(', 'exec']);

/** Every simple command of a script, those within `$(…)` too. */
export const shellCommandsOf = (script: string): readonly ShellCommand[] => {
  const commands: string[][] = [[]];
  const within: ShellCommand[] = [];
  let word: string | null = null;
  let isTarget = false;
  const endWord = (): void => {
    if (word !== null && !isTarget) commands.at(-1)?.push(word);
    if (word !== null) isTarget = false;
    word = null;
  };
  for (const { groups = {} } of script.matchAll(TOKEN)) {
    const { part, end, redirect, blank, plain, comment } = groups;
    if (comment !== undefined) continue;
    if (end !== undefined || redirect !== undefined || blank !== undefined) endWord();
    if (end !== undefined) commands.push([]);
    if (redirect !== undefined) isTarget = true;
    if (part !== undefined && !part.startsWith("'"))
      within.push(...[...part.matchAll(WITHIN)].flatMap(([, inner = '']) => shellCommandsOf(inner)));
    if (part !== undefined || plain !== undefined) word = (word ?? '') + (plain ?? unquote(part ?? ''));
  }
  endWord();
  return [...commands.map(toCommand), ...within].filter(
    ({ words, variables }) => words.length > 0 || Object.keys(variables).length > 0,
  );
};

const unquote = (part: string): string => (/^['"]/.test(part) ? part.slice(1, -1) : part);

const toCommand = (all: readonly string[]): ShellCommand => {
  const variables: Record<string, string> = {};
  const words = [...all];
  while (words.length > 0) {
    const [, name, value = ''] = /^([A-Za-z_]+)=([\s\S]*)$/.exec(words[0] ?? '') ?? [];
    if (name === undefined && !LEADS.has(words[0] ?? '')) break;
    if (name !== undefined) variables[name] = value;
    words.shift();
  }
  return { variables, words };
};
