/** What the documents tell people to type, command by command, and the steps that type it on hosts. */
import { blocksOf, readDocuments } from '../../../scripts/lib/documents.mjs';

/** Its examples are made from the routes, and sent by the drill `lab`. */
export const API_REFERENCE = 'docs/reference/api.md';

/** `isRunInLab`: it stands in a block that begins with "```sh run". */
export type DocumentedCommand = { readonly file: string; readonly text: string; readonly isRunInLab: boolean };

export type Step = {
  /** The number of a host; `checkout`: this machine, for what takes npm. */
  readonly on: number | 'checkout';
  /** Commands of the documents, each whole or by a beginning that no other has. One shell runs them. */
  readonly types: readonly string[];
  /** Shell that brings about the state which the document speaks of, and that looks at what came of it. */
  readonly before?: string;
  readonly after?: string;
  readonly sees?: RegExp;
  /** `interrupted`: it goes on until Ctrl-C, which is pressed when it shows what it should. `refused`: its exit status is not 0. */
  readonly ends?: 'interrupted' | 'refused';
};

/** Steps that follow each other on four fresh hosts. */
export type Story = { readonly name: string; readonly steps: readonly Step[] };

/** Without comments, and on one line each. A script is one command. */
const commandsIn = (block: string): readonly string[] => {
  if (block.startsWith('#!')) return [block];
  const lines = block
    .replaceAll(/ *\\\n */g, ' ')
    .replaceAll(/(?:^| +)# .*/gm, '')
    .split(/\n| && /);
  return lines.filter((line) => line !== '');
};

export const documentedCommands = (): readonly DocumentedCommand[] =>
  [...readDocuments()].flatMap(([file, text]) =>
    blocksOf(text)
      .filter(({ language }) => language === 'sh' && file !== API_REFERENCE)
      .flatMap((block) =>
        commandsIn(block.text).map((command) => ({ file, text: command, isRunInLab: block.note === 'run' })),
      ),
  );

/** For root it is the same command. */
export const withoutSudo = (text: string): string => text.replace(/^sudo /, '');

/** The command that a step names, as it stands in a document. Throws when there is none, or more than one. */
export const commandNamed = (commands: readonly DocumentedCommand[], name: string): string => {
  const found = new Map(
    commands.filter(({ text }) => withoutSudo(text).startsWith(name)).map(({ text }) => [withoutSudo(text), text]),
  );
  const one = found.get(name) ?? (found.size === 1 ? [...found.values()][0] : undefined);
  if (one === undefined) throw new Error(`${found.size} commands of the documents begin with: ${name}`);
  return one;
};
