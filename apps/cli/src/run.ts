import { toAppError } from '@quorate/core/errors/app-error';
import { errorRow } from '@quorate/core/errors/codes';
import { type Command, CommanderError } from 'commander';
import type { Run } from './commands/command';
import { COMPLETE_COMMAND, printCandidates } from './completion/candidates';
import { formatOf } from './output';
import { errorJson, errorText } from './print-error';
import { createProgram } from './program';
import { createSession, type GlobalOptions, type SessionDeps } from './session';
import { childOf, descend } from './usage/tree';
import { usageError } from './usage/usage-error';

/** Runs one command line (without node and script) and gives its exit status. Prints everything itself; never throws. */
export const runQuorate = async (args: readonly string[], deps: SessionDeps): Promise<number> => {
  const { terminal } = deps;
  if (args[0] === COMPLETE_COMMAND) {
    await printCandidates(args, deps);
    return 0;
  }
  const run: Run =
    (act) =>
    async (...given) => {
      // commander calls with the arguments, the options, the command.
      const command = given.at(-1) as Command;
      const globals = command.optsWithGlobals<GlobalOptions>();
      const session = createSession(deps, globals);
      await act(session, command.opts(), command.args);
      await session.keepLearnt();
    };
  const program = createProgram(run, { out: terminal.out });
  try {
    await program.parseAsync([...args], { from: 'user' });
    return deps.signal.aborted ? errorRow('CANCELLED').exit : 0;
  } catch (thrown) {
    if (deps.signal.aborted) return errorRow('CANCELLED').exit;
    if (thrown instanceof CommanderError && thrown.exitCode === 0) return 0;
    const listArgs = thrown instanceof CommanderError ? asListCommand(thrown, program, args) : null;
    if (listArgs !== null) return runQuorate(listArgs, deps);
    const error = thrown instanceof CommanderError ? usageError(thrown, program) : toAppError(thrown);
    // What was parsed until an error of usage need not hold the wish for JSON yet.
    const isJson = formatOf(program.opts<GlobalOptions>()) === 'json' || args.includes('--json');
    if (thrown instanceof CommanderError && thrown.code === 'commander.help' && !isJson) {
      if (program.args.length === 0) {
        program.outputHelp();
        return 0;
      }
      const help = `${descend(program, program.args).command.helpInformation()}\n`;
      terminal.err(help);
    }
    terminal.err(isJson ? errorJson(error) : errorText(error));
    return errorRow(error.code).exit;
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
  return childOf(command.parent, 'list') === undefined ? null : args.with(args.indexOf('get'), 'list');
};
