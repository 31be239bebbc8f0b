/**
 * A host service that only lists disks, network interfaces and updates, without root. The lab uses it to show the
 * computer that it runs on. It has no code that changes the host, and opens no disk.
 */
import { HOST_CALLS, type HostCallName } from '@quorate/core/api/host-service';
import { AppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { createUpdateQueries } from './apt';
import type { HostContext, HostHandlers } from './context';
import { describeContents, findListedUse, listBlockDisks } from './disks/block-devices';
import { UNKNOWN_SMART } from './disks/smart';
import { observeLinks } from './network/links';
import { serveHostCalls } from './socket';

const READ_ONLY = 'the lab never changes the computer that it runs on';
const ENV = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C.UTF-8' };

/**
 * Serves the lists on a socket in `dir`. Every other call fails with `HOST_NOT_MANAGED`. That includes the host's report,
 * so the cluster plans no reboot, update or power-off for the host, and raises no health check about it.
 *
 * @returns A function that stops the service.
 */
export const serveReadOnlyHost = (dir: string): Promise<() => Promise<void>> => {
  const reject = () => Promise.reject(new AppError('HOST_NOT_MANAGED', { message: READ_ONLY }));
  const run: HostContext['run'] = (file, args, options) => exec(file, args, { env: ENV, ...options });
  const lists: HostHandlers<'listDisks' | 'listUpdates' | 'observeNetwork'> = {
    listDisks: async () => ({
      disks: (await listBlockDisks()).map((disk) => ({
        id: disk.id,
        path: disk.kname,
        model: disk.model,
        sizeBytes: disk.size ?? 0,
        isRotational: disk.rota,
        contents: describeContents(disk),
        use: findListedUse(disk) ?? { kind: 'unusable', message: 'is read-only in the lab' },
        fingerprint: null,
        smart: UNKNOWN_SMART,
      })),
      mounts: [],
      missingPackages: [],
    }),
    listUpdates: createUpdateQueries({ run }, dir).listUpdates,
    observeNetwork: async () => ({
      // Without iproute2, the other lists still work.
      links: await observeLinks().catch(() => []),
      config: { interfaces: [] },
      revision: '',
      trial: null,
      readOnly: { network: READ_ONLY, dns: null, ntp: null },
    }),
  };
  const names = Object.keys(HOST_CALLS) as HostCallName[];
  return serveHostCalls(dir, { ...Object.fromEntries(names.map((name) => [name, reject])), ...lists });
};
