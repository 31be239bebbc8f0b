/** `command.run`: a command of this host, without a shell. Only what the configuration of the replica allows. */
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { createOutputLines } from '@quorate/kit/output-lines';
import { z } from 'zod';
import { anyKind, type DeclaredJobKind } from '../job-kind';

const KEPT_BYTES = 16 * 1024;
const TIMEOUT_MS = 10 * 60_000;

const CommandRunSchema = z.strictObject({
  command: z.string().regex(/^\/[^\0]{1,1023}$/, 'must be the absolute path of a command'),
  args: z
    .array(
      z
        .string()
        .max(8_192)
        .regex(/^[^\0]*$/),
    )
    .max(64)
    .default([]),
  /** Names of their own: with those that shells, linkers and languages obey, an allowed command could be made to run any other. */
  env: z
    .record(
      z
        .string()
        .regex(/^JOB_[A-Z0-9_]{1,60}$/, 'environment variable names must start with JOB_, for example JOB_TOKEN'),
      z
        .string()
        .max(8_192)
        .regex(/^[^\0]*$/),
    )
    .default({}),
});

/** `allowed` are full paths; the environment of the daemon does not reach the command. */
export const commandRunKind = ({ allowed }: { readonly allowed: readonly string[] }): DeclaredJobKind =>
  anyKind({
    kind: 'command.run',
    schema: CommandRunSchema,
    run: async ({ command, args, env: given }, { id, fence, attempt, signal, log }) => {
      // Another replica may allow it: so this is not final.
      if (!allowed.includes(command))
        throw new AppError('FORBIDDEN', {
          message: `this replica does not allow the command ${command}`,
          hint: 'Add the command to workers.commands in the configuration of the replicas.',
        });
      const env = {
        ...given,
        PATH: '/usr/sbin:/usr/bin:/sbin:/bin',
        QUORATE_JOB: id,
        QUORATE_FENCE: fence,
        QUORATE_ATTEMPT: String(attempt),
      };
      const lines = {
        out: createOutputLines((text) => log(text, 'out')),
        err: createOutputLines((text) => log(text, 'err')),
      };
      const options = {
        signal,
        env,
        timeoutMs: TIMEOUT_MS,
        maxBytes: KEPT_BYTES,
        killsGroup: true,
        onOutput: (stream: 'out' | 'err', chunk: Buffer) => lines[stream].push(chunk),
      };
      const { code, stdout, stderr } = await exec(command, args, options).finally(() => {
        lines.out.end();
        lines.err.end();
      });
      if (code === 0) return { code, stdout, stderr };
      throw new AppError('INTERNAL', {
        message: `${command} ${code === null ? 'was killed by a signal' : `exited with status ${code}`}: ${stderr.slice(-1_000)}`,
        hint: "Check the command's output in the job log.",
      });
    },
  });
