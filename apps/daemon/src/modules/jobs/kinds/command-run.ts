/**
 * The `command.run` job kind, which runs a command on this host without a shell. Only commands in the replica's
 * configuration are allowed.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { createLineSplitter } from '@quorate/kit/line-splitter';
import * as z from 'zod';
import { type DeclaredJobKind, defineJobKind } from '../job-kind';

const MAX_OUTPUT_BYTES = 16 * 1024;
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
  /**
   * Names must start with `JOB_`. With variables that shells, linkers or interpreters read, an allowed command could be
   * made to run any other command.
   */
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

/**
 * Creates the `command.run` job kind. `allowed` lists absolute paths. The command does not inherit the daemon's
 * environment.
 */
export const commandRunKind = ({ allowed }: { readonly allowed: readonly string[] }): DeclaredJobKind =>
  defineJobKind({
    kind: 'command.run',
    schema: CommandRunSchema,
    run: async ({ command, args, env: jobEnv }, { id, fence, attempt, signal, log }) => {
      // This error is not final, because another replica may allow the command.
      if (!allowed.includes(command))
        throw new AppError('FORBIDDEN', {
          message: `this host does not allow the command ${command}`,
          hint: 'Add the command to workers.commands in the configuration of the hosts.',
        });
      const env = {
        ...jobEnv,
        PATH: '/usr/sbin:/usr/bin:/sbin:/bin',
        QUORATE_JOB: id,
        QUORATE_FENCE: fence,
        QUORATE_ATTEMPT: String(attempt),
      };
      const lines = {
        out: createLineSplitter((text) => log(text, 'out')),
        err: createLineSplitter((text) => log(text, 'err')),
      };
      const options = {
        signal,
        env,
        timeoutMs: TIMEOUT_MS,
        maxBytes: MAX_OUTPUT_BYTES,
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
