import type { Command } from 'commander';
import type { Session } from '../session';

/**
 * Wraps a command handler as a commander action. The handler receives the session of the current CLI invocation, the
 * command's options and its positional arguments.
 */
export type ActionWrapper = <O extends object>(
  handler: (session: Session, options: O, args: readonly string[]) => Promise<void>,
) => (...commanderArgs: unknown[]) => Promise<void>;

/** Builds a command. The program passes in `run`, which the command uses to wrap its handler. */
export type CommandFactory = (run: ActionWrapper) => Command;

/** Imports a command. A group that is given the name of one of its subcommands may leave out the others. */
export type CommandLoader = (subcommand?: string) => Promise<CommandFactory>;
