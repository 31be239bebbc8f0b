/**
 * Whatever kills a frozen process leaves an empty file with the service's name, because it may be unable to reach the
 * cluster. The replica, or the agent of another host, later turns each file into an event.
 */
import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type HostServiceName, HostServiceNameSchema } from '@quorate/core/nodes/service-restarts';

/** The `ExecStopPost` commands of the units in `deploy/` write here. */
const UNIT_NOTES_DIR = '/run/quorate-restarts';
export const COLLECT_RESTARTS_EVERY_MS = 10_000;

export const getRestartNotesDir = (dataDir: string): string => join(dataDir, 'restarts');

/** Never rejects, because a full disk must not prevent a restart. */
export const noteRestart = async (dataDir: string, service: HostServiceName): Promise<void> => {
  const dir = getRestartNotesDir(dataDir);
  await mkdir(dir, { recursive: true, mode: 0o700 })
    .then(() => writeFile(join(dir, service), '', { mode: 0o600 }))
    .catch(() => undefined);
};

/** Reports and deletes each note. If `report` throws, the note remains. */
export const collectRestarts = async (
  dataDir: string,
  report: (service: HostServiceName) => unknown,
): Promise<void> => {
  for (const dir of [UNIT_NOTES_DIR, getRestartNotesDir(dataDir)]) {
    for (const name of await readdir(dir).catch(() => [])) {
      const service = HostServiceNameSchema.safeParse(name).data;
      if (service === undefined) continue;
      // The note is deleted first, so that a read-only file system cannot repeat the event.
      await rm(join(dir, name));
      try {
        await report(service);
      } catch (error) {
        await noteRestart(dataDir, service);
        throw error;
      }
    }
  }
};
