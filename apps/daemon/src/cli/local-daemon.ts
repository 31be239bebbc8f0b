// Reads the state of the daemon on this host and restarts it, through admin socket endpoints that work without etcd.

import { requestJson } from '@quorate/kit/http-json';
import * as z from 'zod';

const LocalStateSchema = z.object({
  pid: z.number(),
  stage: z.enum(['starting', 'joining', 'serving', 'stopping', 'failed', 'waiting']),
  memberName: z.string(),
  dataDir: z.string(),
  log: z.array(z.string()),
  error: z.object({ code: z.string(), message: z.string(), hint: z.string() }).nullable(),
});
export type LocalDaemonState = z.infer<typeof LocalStateSchema>;

/** Returns the daemon's startup state, or null if no daemon responds on the admin socket. */
export const readLocalState = async (socketPath: string): Promise<LocalDaemonState | null> => {
  const response = await requestJson({
    method: 'GET',
    url: 'http://localhost/local/state',
    socketPath,
    timeoutMs: 2_000,
  }).catch(() => null);
  const parsed = LocalStateSchema.safeParse(response?.json);
  return parsed.success ? parsed.data : null;
};

/**
 * Asks the daemon to reload its configuration and restart.
 * @throws AppError `DAEMON_UNREACHABLE`.
 */
export const restartLocalDaemon = async (socketPath: string): Promise<void> => {
  await requestJson({ method: 'POST', url: 'http://localhost/local/restart', socketPath, timeoutMs: 5_000 });
};
