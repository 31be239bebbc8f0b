/**
 * Runs a command line. Everything except the parser is imported on demand, so that a command loads only the code that
 * it needs.
 */

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { type Command, CommanderError } from 'commander';
import { getOutputFormat } from './output';
import { createProgram, ENVIRONMENT_HELP, findNeededCommands } from './program';
import type { GlobalOptions, SessionDeps } from './session';
import type { ActionWrapper } from './usage/command-factory';
import { COMPLETE_COMMAND } from './usage/conventions';
import { selectForm } from './usage/forms';
import { descend, findSubcommand } from './usage/tree';
import { usageError } from './usage/usage-error';

/**
 * Runs one command line and returns its exit status. Errors are printed, not thrown.
 *
 * @param args - The arguments after `quorate`.
 */
export const runQuorate = async (args: readonly string[], deps: SessionDeps): Promise<number> => {
  if (args[0] === COMPLETE_COMMAND) {
    const { printCandidates } = await import('./completion/candidates');
    await printCandidates(args, deps);
    return 0;
  }
  if (args.join(' ') === 'help environment') {
    deps.terminal.out(`${ENVIRONMENT_HELP}\n`);
    return 0;
  }
  const program = await createProgram(createActionWrapper(deps), deps.terminal, findNeededCommands(args));
  let parser = program;
  try {
    const selected = selectForm(program, args);
    parser = selected.parser;
    const finished = parser.parseAsync([...selected.args], { from: 'user' });
    await Promise.race([finished, deps.stalled?.then(throwStalled) ?? finished]);
    return deps.signal.aborted ? getErrorDefinition('CANCELLED').exit : 0;
  } catch (thrown) {
    if (deps.signal.aborted) return getErrorDefinition('CANCELLED').exit;
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return 0;
    const listArgs = thrown instanceof CommanderError ? asListCommand(thrown, program, args) : null;
    return listArgs === null ? reportFailure(thrown, { program, parser, args }, deps) : runQuorate(listArgs, deps);
  }
};

/** Node.js would otherwise exit with status 13, which scripts cannot distinguish from `OUTCOME_UNKNOWN`. */
const throwStalled = (): never => {
  throw new AppError('INTERNAL', {
    message: 'the command stopped before it had finished, because of a bug in the CLI',
    hint: 'A change may have been applied, so check "quorate cluster audit list". Report the bug with the command line.',
  });
};

const createActionWrapper =
  (deps: SessionDeps): ActionWrapper =>
  (action) =>
  async (...actionArgs) => {
    // Commander passes the positional arguments, then the options, then the command.
    const command = actionArgs.at(-1) as Command;
    const globals = command.optsWithGlobals<GlobalOptions>();
    const { createSession } = await import('./session');
    const isYaml = getOutputFormat(globals) === 'yaml';
    const serialize = isYaml ? (await import('./view/yaml')).toYamlDocument : undefined;
    const session = createSession({ ...deps, serialize }, globals);
    const manifestAction = isYaml ? (await import('./commands/manifest-export')).findManifestAction(command) : null;
    await (manifestAction ?? action)(session, command.opts(), command.args);
    await session.saveDiscoveredReplicas();
  };

/** Prints what a command or the parser has thrown, and returns the exit status. */
const reportFailure = async (
  thrown: unknown,
  { program, parser, args }: { readonly program: Command; readonly parser: Command; readonly args: readonly string[] },
  deps: SessionDeps,
): Promise<number> => {
  const { terminal } = deps;
  const { ExitStatus } = await import('./commands/command');
  if (thrown instanceof ExitStatus) return thrown.status;
  // A usage error can stop the parser before it reaches `--json`, so also check the raw arguments.
  const isJson = getOutputFormat(program.opts<GlobalOptions>()) === 'json' || args.includes('--json');
  if (thrown instanceof CommanderError && thrown.code === 'commander.help' && !isJson) {
    if (program.args.length === 0) {
      program.outputHelp();
      return 0;
    }
    terminal.err(`${descend(program, program.args).command.helpInformation()}\n`);
  }
  // A suggestion can name any command, so a usage error needs the complete program.
  const error =
    thrown instanceof CommanderError
      ? usageError(thrown, await createProgram(createActionWrapper(deps), terminal), parser)
      : toAppError(thrown);
  const { formatErrorJson, formatErrorText } = await import('./print-error');
  const { withReplacementHint } = await import('./usage/replacements');
  terminal.err((isJson ? formatErrorJson : formatErrorText)(withReplacementHint(error, program)));
  return getErrorDefinition(error.code).exit;
};

/** As in kubectl, `get` without a name lists the resources. Returns the arguments of that `list` command, or null. */
const asListCommand = (error: CommanderError, program: Command, args: readonly string[]): readonly string[] | null => {
  const { command, rest } = descend(program, program.args);
  const lacksName =
    error.code === 'commander.missingArgument' ||
    (error.code === 'commander.unknownOption' && rest[0]?.startsWith('-'));
  const typedVerb = program.args.at(-rest.length - 1);
  if (!lacksName || typedVerb !== 'get' || command.name() !== 'show' || command.parent === null) return null;
  return findSubcommand(command.parent, 'list') === undefined ? null : args.with(args.indexOf('get'), 'list');
};
