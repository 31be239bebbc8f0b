import { toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { type Command, CommanderError } from 'commander';
import { type ActionWrapper, ExitStatus } from './commands/command';
import { findManifestAction } from './commands/manifest-export';
import { COMPLETE_COMMAND, printCandidates } from './completion/candidates';
import { getOutputFormat } from './output';
import { formatErrorJson, formatErrorText } from './print-error';
import { createProgram } from './program';
import { createSession, type GlobalOptions, type SessionDeps } from './session';
import { descend, findSubcommand } from './usage/tree';
import { usageError } from './usage/usage-error';

/**
 * Runs one command line and returns its exit status. Errors are printed, not thrown.
 *
 * @param args - The arguments after `quorate`.
 */
export const runQuorate = async (args: readonly string[], deps: SessionDeps): Promise<number> => {
  const { terminal } = deps;
  if (args[0] === COMPLETE_COMMAND) {
    await printCandidates(args, deps);
    return 0;
  }
  const run: ActionWrapper =
    (action) =>
    async (...actionArgs) => {
      // Commander passes the positional arguments, then the options, then the command.
      const command = actionArgs.at(-1) as Command;
      const globals = command.optsWithGlobals<GlobalOptions>();
      const session = createSession(deps, globals);
      await (findManifestAction(command) ?? action)(session, command.opts(), command.args);
      await session.saveDiscoveredReplicas();
    };
  const program = createProgram(run, { out: terminal.out });
  try {
    await program.parseAsync([...args], { from: 'user' });
    return deps.signal.aborted ? getErrorDefinition('CANCELLED').exit : 0;
  } catch (thrown) {
    if (deps.signal.aborted) return getErrorDefinition('CANCELLED').exit;
    if (thrown instanceof ExitStatus) return thrown.status;
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return 0;
    const listArgs = thrown instanceof CommanderError ? asListCommand(thrown, program, args) : null;
    if (listArgs !== null) return runQuorate(listArgs, deps);
    const error = thrown instanceof CommanderError ? usageError(thrown, program) : toAppError(thrown);
    // A usage error can stop the parser before it reaches `--json`, so also check the raw arguments.
    const isJson = getOutputFormat(program.opts<GlobalOptions>()) === 'json' || args.includes('--json');
    if (thrown instanceof CommanderError && thrown.code === 'commander.help' && !isJson) {
      if (program.args.length === 0) {
        program.outputHelp();
        return 0;
      }
      const help = `${descend(program, program.args).command.helpInformation()}\n`;
      terminal.err(help);
    }
    terminal.err(isJson ? formatErrorJson(error) : formatErrorText(error));
    return getErrorDefinition(error.code).exit;
  }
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
