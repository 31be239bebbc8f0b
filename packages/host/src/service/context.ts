/** What the topics of the host service receive and provide. */

import type { HOST_CALLS, HostCallName, HostCallOutput } from '@quorate/core/api/host-service';
import { AppError } from '@quorate/core/errors/app-error';
import type { ExecOptions } from '@quorate/kit/exec';
import type { Logger } from '@quorate/kit/logger';
import type * as z from 'zod';
import type { CommandRunner } from '../systemd';

export type HostContext = {
  /** Holds what must survive a reboot. Each topic has a subdirectory. */
  readonly stateDir: string;
  /** Holds the socket. A reboot empties it. */
  readonly runDir: string;
  /** Replaces the kernel's directory of DMI data, for test hosts that have none. */
  readonly dmiDir?: string | undefined;
  /** Runs a program without a shell, in the C locale. Arguments must come from validated input. */
  readonly run: CommandRunner;
  readonly logger: Logger;
  /** Aborts when the service stops. */
  readonly signal: AbortSignal;
};

/** The handlers of some operations. A handler runs to its end even if the caller disconnects. */
export type HostHandlers<Names extends HostCallName = HostCallName> = {
  readonly [Name in Names]: (input: z.output<(typeof HOST_CALLS)[Name]['input']>) => Promise<HostCallOutput<Name>>;
};

const MAX_QUOTED_OUTPUT_LENGTH = 1_000;

/**
 * Runs a program and returns its standard output.
 *
 * @throws AppError `HOST_COMMAND_FAILED` with the end of the program's error output, or the errors of `exec`.
 */
export const runOrThrow = async (
  { run }: Pick<HostContext, 'run'>,
  [program, ...args]: readonly [string, ...string[]],
  options: ExecOptions = {},
): Promise<string> => {
  const { code, stdout, stderr } = await run(program, args, options);
  if (code === 0) return stdout;
  const output = (stderr.trim() || stdout.trim()).slice(-MAX_QUOTED_OUTPUT_LENGTH);
  throw new AppError('HOST_COMMAND_FAILED', { message: `${program} failed: ${output || `exit status ${code}`}` });
};
