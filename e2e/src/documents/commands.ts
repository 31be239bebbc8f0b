/**
 * Extracts the shell commands from the documentation, and defines the scenarios in which `documents.e2e.ts` runs
 * those commands on test hosts.
 */
import { findCodeBlocks, readDocuments } from '../../../scripts/lib/documents.mjs';

/** The path of the API reference. Its examples are generated from the routes, and the `lab` drill runs them. */
export const API_REFERENCE = 'docs/reference/api.md';

/**
 * A shell command from the documentation. `isRunInLab` is true if its code block is marked `sh run`, which means that
 * the `lab` drill runs it.
 */
export type DocumentedCommand = { readonly file: string; readonly text: string; readonly isRunInLab: boolean };

/** One shell script in a scenario, with its expected result. */
export type Step = {
  /** The index of the test host, or `checkout` to run on the local host, for commands that need npm. */
  readonly host: number | 'checkout';
  /** The documented commands to run in one shell. Each entry is a complete command or a unique prefix of one. */
  readonly commands: readonly string[];
  /** Shell code that runs first, to set up the state that the documentation assumes. */
  readonly before?: string;
  /** Shell code that runs last, to check the result or to save values for later steps. */
  readonly after?: string;
  /** A pattern that the terminal output must match. */
  readonly expectedOutput?: RegExp;
  /**
   * How the step ends, if not with exit status 0. `interrupted` means that the command runs until Ctrl-C, which is sent
   * when the expected output appears. `refused` means that the exit status must be nonzero.
   */
  readonly outcome?: 'interrupted' | 'refused';
};

/** A sequence of steps that runs on four new hosts. */
export type Scenario = { readonly name: string; readonly steps: readonly Step[] };

/** Splits a code block into commands, removing comments and joining continuation lines. */
const splitCommands = (block: string): readonly string[] => {
  const lines = block
    .replaceAll(/ *\\\n */g, ' ')
    .replaceAll(/(?:^| +)# .*/gm, '')
    .split(/\n| && /);
  return lines.filter((line) => line !== '');
};

/** Returns the commands of all `sh` code blocks in the documentation, except in the API reference. */
export const readDocumentedCommands = (): readonly DocumentedCommand[] =>
  [...readDocuments()].flatMap(([file, text]) =>
    findCodeBlocks(text)
      .filter(({ language }) => language === 'sh' && file !== API_REFERENCE)
      .flatMap((block) =>
        splitCommands(block.text).map((command) => ({ file, text: command, isRunInLab: block.note === 'run' })),
      ),
  );

/** Removes a leading `sudo`, which makes no difference for root. */
export const withoutSudo = (text: string): string => text.replace(/^sudo /, '');

/**
 * Returns the full text of the documented command that equals or starts with `prefix`, ignoring `sudo`.
 *
 * @throws If there is no exact match, and the prefix matches no command or several different commands.
 */
export const findCommand = (commands: readonly DocumentedCommand[], prefix: string): string => {
  const matches = new Map(
    commands.filter(({ text }) => withoutSudo(text).startsWith(prefix)).map(({ text }) => [withoutSudo(text), text]),
  );
  const command = matches.get(prefix) ?? (matches.size === 1 ? [...matches.values()][0] : undefined);
  if (command === undefined) throw new Error(`${matches.size} documented commands start with: ${prefix}`);
  return command;
};
