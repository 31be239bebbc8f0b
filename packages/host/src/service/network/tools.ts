/** Runs iproute2, networkctl and systemd's tools for the network operations. */
import { exec } from '@quorate/kit/exec';
import { runOrThrow } from '../context';

export const TOOL_OPTIONS = {
  env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C' },
  timeoutMs: 60_000,
  maxBytes: 2 ** 25,
} as const;

/** Returns the output of a command, and throws like `runOrThrow`. */
export const runTool = (...command: readonly [string, ...string[]]): Promise<string> =>
  runOrThrow({ run: exec }, command, TOOL_OPTIONS);

/** Runs every `ip` command, even if one fails. Returns the error output, which is empty after a success. */
export const runIpBatch = async (commands: readonly string[]): Promise<string> => {
  if (commands.length === 0) return '';
  const { stderr } = await exec('ip', ['-force', '-batch', '-'], {
    ...TOOL_OPTIONS,
    input: `${commands.join('\n')}\n`,
  });
  return stderr.trim();
};
