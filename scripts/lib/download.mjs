// Downloads release archives for setup.
import { writeFileSync } from 'node:fs';
import { capture, which } from './exec.mjs';
import { SetupProblem } from './problem.mjs';

const timeoutSeconds = 600;

/**
 * Downloads `url` to `file`. Prefers curl, because `fetch` ignores HTTPS_PROXY and the system's CA certificates by
 * default.
 *
 * @param {string} url
 * @param {string} file
 * @param {{ connectTimeoutSeconds?: number }} [options] The limit applies to curl. `fetch` has its own.
 * @throws {SetupProblem} if the server is unreachable or returns an error
 */
export async function download(url, file, { connectTimeoutSeconds = 20 } = {}) {
  if (which('curl') !== undefined) {
    const limits = ['--connect-timeout', String(connectTimeoutSeconds), '--max-time', String(timeoutSeconds)];
    const { status, stderr } = await capture('curl', ['-fsSL', ...limits, '-o', file, url]);
    if (status !== 0) throw new SetupProblem(stderr.trim().split('\n')[0]);
    return;
  }
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(timeoutSeconds * 1_000) });
    if (!response.ok) throw new Error(`the server returned HTTP ${response.status}`);
    writeFileSync(file, Buffer.from(await response.arrayBuffer()));
  } catch (error) {
    throw new SetupProblem(error.cause?.message ?? error.message, { cause: error });
  }
}
