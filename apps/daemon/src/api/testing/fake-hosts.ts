/** Fake services of the hosts module, for a cluster whose hosts n1 and n2 have pending updates. */
import type { Host } from '@quorate/core/api/hosts';
import { AppError } from '@quorate/core/errors/app-error';
import { exampleHostReport } from '@quorate/core/hosts/example-report';
import type { PackageUpdate } from '@quorate/core/hosts/updates';
import type { ApiServices } from '../../platform/rpc/services';

const PACKAGES: PackageUpdate[] = [
  { name: 'linux-image-amd64', installedVersion: '6.12.48-1', newVersion: '6.12.57-1', isSecurity: true },
  { name: 'tzdata', installedVersion: '2025b-4', newVersion: '2025b-4+deb13u1', isSecurity: false },
];

const getHost = (name: string): Host => {
  if (!['n1', 'n2', 'n3'].includes(name)) throw new AppError('NOT_FOUND', { message: `host ${name} does not exist` });
  const report = exampleHostReport(name);
  if (name !== 'n3') Object.assign(report.updates, { pending: PACKAGES.length, security: 1 });
  return { name, isReplica: true, isNode: false, isOnline: true, problem: null, report };
};

export const fakeHostServices = () =>
  ({
    hosts: {
      list: async () => ({ items: ['n1', 'n2', 'n3'].map(getHost), lock: null }),
      get: async (name) => getHost(name),
      listUpdates: async (name) => ({ name, packages: getHost(name).report?.updates.pending ? PACKAGES : [] }),
    },
  }) satisfies Partial<ApiServices>;
