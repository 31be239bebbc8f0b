/** Sends commands to Ceph's monitors and its manager as the administrator. */
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { exec } from '@quorate/kit/exec';
import { z } from 'zod';
import { PROGRAM_ENV, run } from '../disks/programs';
import { type CephRuntime, getConfigPath } from './local';

/** A command in the form of Ceph's command descriptions, such as `{ prefix: 'osd out', ids: ['1'] }`. */
export type Command = { readonly prefix: string; readonly toManager?: true; readonly [argument: string]: unknown };

/** `code` is 0 or a negative error number. `output` is in Base64, because some commands return binary data. */
const ResultSchema = z.object({ code: z.number(), output: z.string(), message: z.string() });
export type CommandResult = { readonly code: number; readonly output: Buffer; readonly message: string };

const TIMED_OUT = -110;
const TIMEOUT_MS = 18_000;

/**
 * Uses Ceph's own Python binding, on which the program `ceph` is built. That program would need a new process and a new
 * connection for each command. The script stops after a timeout, because the remaining commands would wait as well.
 * Ceph rejects a weight without a decimal point, which JavaScript omits from a whole number.
 */
const SCRIPT = `
import base64, json, os, sys, rados
timeouts = {'client_mount_timeout': '8', 'rados_mon_op_timeout': sys.argv[2]}
cluster = rados.Rados(conffile=sys.argv[1], conf=timeouts)
cluster.connect()
for command in json.load(sys.stdin):
    send = cluster.mgr_command if command.pop('toManager', False) else cluster.mon_command
    if 'weight' in command: command['weight'] = float(command['weight'])
    code, output, message = send(json.dumps({'format': 'json', **command}), b'')
    print(json.dumps({'code': code, 'output': base64.b64encode(output).decode(), 'message': message}), flush=True)
    if code == ${TIMED_OUT}: break
os._exit(0)
`;

const unavailableError = (reason: string): AppError =>
  new AppError('STORAGE_UNAVAILABLE', { message: `Ceph does not respond: ${reason.slice(0, 300)}` });

/**
 * Sends the commands in order, over one connection, and returns one result for each. A failed command does not stop the
 * later ones. After a timeout, all remaining commands count as timed out.
 *
 * @throws AppError `STORAGE_UNAVAILABLE` if the first command gets no response.
 */
export const sendCommands = async (
  runtime: Pick<CephRuntime, 'dir'>,
  commands: readonly Command[],
  { timeoutSeconds = 15 } = {},
): Promise<CommandResult[]> => {
  const args = ['-I', '-c', SCRIPT, getConfigPath(runtime), `${timeoutSeconds}`];
  const timeoutMs = TIMEOUT_MS + timeoutSeconds * 1_000;
  const options = { env: PROGRAM_ENV, input: JSON.stringify(commands), timeoutMs, maxBytes: 2 ** 25 };
  const { code, stdout, stderr } = await exec('/usr/bin/python3', args, options).catch((error: unknown) =>
    Promise.reject(isAppError(error, 'TIMEOUT') ? unavailableError('the request has timed out') : error),
  );
  if (code !== 0) throw unavailableError(stderr.trim().split('\n').at(-1) ?? '');
  const results = stdout.match(/.+/g)?.map((line) => ResultSchema.parse(JSON.parse(line))) ?? [];
  if (results[0]?.code === TIMED_OUT) throw unavailableError(`"${commands[0]?.prefix}" has timed out`);
  return commands.map((_, index) => {
    const result = results[index] ?? { code: TIMED_OUT, output: '', message: '' };
    return { ...result, output: Buffer.from(result.output, 'base64') };
  });
};

/** Returns the output of a command. Throws `STORAGE_UNAVAILABLE` after a timeout, or else `HOST_COMMAND_FAILED`. */
export const requireSuccess = ({ prefix }: Command, result: CommandResult | undefined): Buffer => {
  if (result?.code === 0) return result.output;
  if (result === undefined || result.code === TIMED_OUT) throw unavailableError(`"${prefix}" has timed out`);
  const reason = result.message.slice(0, 300) || `error ${-result.code}`;
  throw new AppError('HOST_COMMAND_FAILED', { message: `Ceph rejected "${prefix}": ${reason}` });
};

/** Sends commands that are independent of each other, and returns their outputs. Throws like `requireSuccess`. */
export const runCommands = async (
  runtime: Pick<CephRuntime, 'dir'>,
  ...commands: readonly Command[]
): Promise<Buffer[]> => {
  const results = await sendCommands(runtime, commands);
  return commands.map((command, index) => requireSuccess(command, results[index]));
};

export const parseOutput = <T>(schema: z.ZodType<T>, output: Buffer | undefined): T =>
  schema.parse(JSON.parse(`${output}`));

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
