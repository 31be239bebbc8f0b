import { buffer } from 'node:stream/consumers';
import type { NewMetadata } from '@quorate/core/api/resources';
import type { Vm, VmChange, VmTask } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';
import { withChanges } from './fake-vm-edit';

type Store = {
  readonly add: (metadata: NewMetadata, start: boolean) => VmTask;
  readonly get: (name: string) => Vm;
  readonly put: (vm: Vm) => VmChange & VmTask;
};
type Method = 'confirmImport' | 'decompressImport' | 'import' | 'importStatus' | 'planImport' | 'uploadImport';

/** Creates the fake of imports. The VM exists immediately, and the import expects one upload for each part. */
export const createFakeImports = ({ add, get, put }: Store): Pick<ApiServices['vms'], Method> => {
  let running: (VmTask & { readonly missingParts: string[] }) | undefined;
  const setSourceOff = (name: string, isSourceOff: boolean) => {
    const bootTest = { outcome: 'passed', message: 'the test VM booted and showed a login prompt' } as const;
    return put(withChanges(get(name), { status: { imported: { isSourceOff, bootTest } } }));
  };
  return {
    planImport: async ({ name, pool = 'local', ha = false, hardware: { cpus, memoryBytes } }) => ({
      ...{ name, node: 'n1', pool, ha, cpus, memoryBytes },
      ...{ disks: [], nics: [], labels: {}, omitted: [], notes: [] },
    }),
    decompressImport: async (start) => start,
    import: async ({ name, project, start, sourceIsOff, parts }) => {
      running = { ...add({ name, project }, start), missingParts: parts.map(({ id }) => id) };
      return setSourceOff(name, sourceIsOff);
    },
    importStatus: async (name) => {
      if (running?.name !== name) throw new AppError('NOT_FOUND', { message: `VM ${name} is not being imported` });
      const [part] = running.missingParts;
      const position =
        part === undefined ? ({ state: 'received' } as const) : ({ state: 'receiving', part, offset: 0 } as const);
      return { name, node: running.node, jobId: running.jobId, resumeKey: null, position, progress: null };
    },
    uploadImport: async ({ body }) => {
      await buffer(body);
      running?.missingParts.shift();
    },
    confirmImport: async ({ name }) => setSourceOff(name, true),
  };
};
