/** Sorts and paginates the VM list by a value other than the name. */
import type { ListVmsInput, VmSort } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import type { VmState } from '@quorate/core/vms/vm';

/** What a VM can be sorted by. Times are Unix milliseconds, and null means that the VM has no such value. */
export type SortableVm = {
  readonly name: string;
  readonly state: VmState;
  readonly node: string;
  readonly cpus: number;
  readonly cpuPercent: number | null;
  readonly memoryBytes: number;
  readonly diskBytes: number;
  readonly ha: boolean;
  readonly lastBackupAtMs: number | null;
  readonly runningSinceMs: number | null;
};

/** Missing values count as the lowest, so that VMs without a backup are next to those with the oldest backups. */
const SORT_VALUES: Readonly<Record<VmSort, (vm: SortableVm) => string | number>> = {
  name: ({ name }) => name,
  state: ({ state }) => state,
  node: ({ node }) => node,
  cpus: ({ cpus }) => cpus,
  cpuUsage: ({ cpuPercent }) => cpuPercent ?? -1,
  memory: ({ memoryBytes }) => memoryBytes,
  disk: ({ diskBytes }) => diskBytes,
  ha: ({ ha }) => Number(ha),
  lastBackup: ({ lastBackupAtMs }) => lastBackupAtMs ?? 0,
  uptime: ({ runningSinceMs }) => -(runningSinceMs ?? Number.MAX_SAFE_INTEGER),
};

const collator = new Intl.Collator('en', { numeric: true });

/**
 * Returns one page of the sorted VMs. VMs with equal values keep their order. The cursor is an offset.
 *
 * @throws AppError `INVALID_INPUT` for the cursor of an unsorted list.
 */
export const getSortedPage = <T>(
  vms: readonly T[],
  { sort = 'name', descending, cursor = '0', limit }: Pick<ListVmsInput, 'sort' | 'descending' | 'cursor' | 'limit'>,
  describe: (vm: T) => SortableVm,
): { readonly page: readonly T[]; readonly nextCursor: string | null } => {
  if (!/^\d{1,9}$/.test(cursor))
    throw new AppError('INVALID_INPUT', { message: 'cursor: must be the nextCursor value of a list with this order' });
  const direction = descending ? -1 : 1;
  const sorted = vms
    .map((vm) => ({ vm, value: SORT_VALUES[sort](describe(vm)) }))
    .sort(
      ({ value: a }, { value: b }) =>
        direction * (typeof a === 'string' ? collator.compare(a, String(b)) : a - Number(b)),
    );
  const end = Number(cursor) + limit;
  return {
    page: sorted.slice(Number(cursor), end).map(({ vm }) => vm),
    nextCursor: end < sorted.length ? String(end) : null,
  };
};
