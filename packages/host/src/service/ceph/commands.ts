/** Sends commands to Ceph's monitors and its manager as the administrator, over one long-lived connection. */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import * as z from 'zod';
import { CONNECT_TIMEOUT_SECONDS, NO_RESPONSE } from '../../rados/client';
import { run } from '../disks/programs';
import type { CephRuntime } from './local';

/** A command in the form of Ceph's command descriptions, such as `{ prefix: 'osd out', ids: ['1'] }`. */
export type Command = { readonly prefix: string; readonly toManager?: true; readonly [argument: string]: unknown };

/** `code` is 0 or a negative error number. `output` is in Base64, because some commands return binary data. */
const ResultSchema = z.object({ code: z.number(), output: z.string(), message: z.string() });
export type CommandResult = { readonly code: number; readonly output: Buffer; readonly message: string };

/** How long a monitor has for a command, which covers an election. */
const TIMEOUT_SECONDS = 15;
/** A new connection also has to start Python. */
const CONNECT_TIMEOUT_MS = (CONNECT_TIMEOUT_SECONDS + 4) * 1_000;
const TIMED_OUT: CommandResult = { code: -110, output: Buffer.alloc(0), message: '' };

const unavailableError = (reason: string): AppError =>
  new AppError('STORAGE_UNAVAILABLE', { message: `Ceph does not respond: ${reason.slice(0, 300)}` });

/**
 * Sends the commands in order, and returns one result for each. A failed command does not stop the later ones. After a
 * timeout, all remaining commands count as timed out, and the next call gets a new connection.
 *
 * @throws AppError `STORAGE_UNAVAILABLE` if the first command gets no response.
 */
export const sendCommands = async (
  { client }: Pick<CephRuntime, 'client'>,
  commands: readonly Command[],
  { timeoutSeconds = TIMEOUT_SECONDS } = {},
): Promise<CommandResult[]> => {
  const results: CommandResult[] = [];
  for (const { toManager = false, ...command } of commands) {
    const timeoutMs = timeoutSeconds * 1_000 + (client.isConnected() ? 0 : CONNECT_TIMEOUT_MS);
    const { result, error } = await client.send({ op: 'raw_command', command, toManager }, timeoutMs);
    if (error !== undefined && results.length > 0) break;
    if (error === NO_RESPONSE) throw unavailableError(`"${command.prefix}" has timed out`);
    if (error !== undefined) throw unavailableError(error.trim().split('\n').at(-1) ?? '');
    const { code, output, message } = ResultSchema.parse(result);
    results.push({ code, output: Buffer.from(output, 'base64'), message });
  }
  return commands.map((_, index) => results[index] ?? TIMED_OUT);
};

/** Returns the output of a command. Throws `STORAGE_UNAVAILABLE` after a timeout, or else `HOST_COMMAND_FAILED`. */
export const requireSuccess = ({ prefix }: Command, result: CommandResult | undefined): Buffer => {
  if (result?.code === 0) return result.output;
  if (result === undefined || result.code === TIMED_OUT.code) throw unavailableError(`"${prefix}" has timed out`);
  const reason = result.message.slice(0, 300) || `error ${-result.code}`;
  throw new AppError('HOST_COMMAND_FAILED', { message: `Ceph rejected "${prefix}": ${reason}` });
};

/** Sends commands that are independent of each other, and returns their outputs. Throws like `requireSuccess`. */
export const runCommands = async (
  runtime: Pick<CephRuntime, 'client'>,
  ...commands: readonly Command[]
): Promise<Buffer[]> => {
  const results = await sendCommands(runtime, commands);
  return commands.map((command, index) => requireSuccess(command, results[index]));
};

/** Matches strings too, so that their content is skipped. */
const STRING_OR_NON_FINITE = /("[^"\\]*(?:\\.[^"\\]*)*")|-?\b(?:inf|nan)\b/g;

/** Ceph prints the result of a division by zero as `inf` or `nan`, which JSON lacks. Such a value becomes null. */
export const parseOutput = <T>(schema: z.ZodType<T>, output: Buffer | string | undefined): T =>
  schema.parse(JSON.parse(`${output}`.replace(STRING_OR_NON_FINITE, (_, text?: string) => text ?? 'null')));

/** Returns the key of a Ceph user, which is created with these capabilities if it does not exist. */
export const ensureUser = async (runtime: CephRuntime, entity: string, caps: readonly string[]): Promise<string> => {
  const [output] = await runCommands(runtime, { prefix: 'auth get-or-create-key', entity, caps });
  return parseOutput(z.object({ key: z.string() }), output).key;
};

/** Lets the daemons' user own a file or a directory. Symbolic links are not followed. */
export const giveToCeph = async ({ user }: CephRuntime, path: string): Promise<void> => {
  if (user !== null) await run('chown', ['--recursive', '--no-dereference', `${user}:${user}`, path]);
};

const WAIT_MS = 120_000;

/** Waits for a condition, also while the monitors hold an election. Throws `STORAGE_UNAVAILABLE` after two minutes. */
export const waitUntil = async (description: string, isMet: () => Promise<boolean>, signal: AbortSignal) => {
  const deadline = performance.now() + WAIT_MS;
  while (
    !(await isMet().catch((error) => (isAppError(error, 'STORAGE_UNAVAILABLE') ? false : Promise.reject(error))))
  ) {
    if (performance.now() > deadline)
      throw new AppError('STORAGE_UNAVAILABLE', {
        message: `timed out while waiting for ${description}`,
        hint: 'Check that the hosts reach each other, and read the log with "journalctl -u \'quorate-ceph-*\'".',
      });
    await systemClock.sleep(1_000, signal);
  }
};
