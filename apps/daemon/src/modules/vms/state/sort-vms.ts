/** Sorts and paginates the VM list. */
import { partitionPoint } from '@quorate/core/api/search';
import type { ListVmsInput, VmSort } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { compareNames } from '@quorate/core/resources/names';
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

type Named = { readonly name: string };
type Page<T> = { readonly page: readonly T[]; readonly nextCursor: string | null };

/** Returns a function that sorts VMs by name. It sorts again only if it is called with another array. */
export const createNameSorter = <T extends Named>() => {
  const results = new WeakMap<readonly T[], readonly T[]>();
  return (vms: readonly T[]): readonly T[] => {
    const sorted = results.get(vms) ?? vms.toSorted((a, b) => compareNames(a.name, b.name));
    results.set(vms, sorted);
    return sorted;
  };
};

/** Returns one page of VMs that are sorted by name. The cursor is the name after which the page starts. */
export const getPageByName = <T extends Named>(
  vms: readonly T[],
  { descending, cursor, limit }: Pick<ListVmsInput, 'descending' | 'cursor' | 'limit'>,
): Page<T> => {
  const ordered = descending ? vms.toReversed() : vms;
  const direction = descending ? -1 : 1;
  const start = cursor ? partitionPoint(ordered, ({ name }) => direction * compareNames(name, cursor) > 0) : 0;
  const page = ordered.slice(start, start + limit);
  return { page, nextCursor: ordered.length > start + limit ? (page.at(-1)?.name ?? null) : null };
};

/**
 * Returns one page of the sorted VMs. VMs with equal values keep their order. The cursor is an offset.
 *
 * @throws AppError `INVALID_INPUT` for the cursor of an unsorted list.
 */
export const getSortedPage = <T>(
  vms: readonly T[],
  { sort = 'name', descending, cursor = '0', limit }: Pick<ListVmsInput, 'sort' | 'descending' | 'cursor' | 'limit'>,
  describe: (vm: T) => SortableVm,
): Page<T> => {
  if (!/^\d{1,9}$/.test(cursor))
    throw new AppError('INVALID_INPUT', { message: 'cursor: must be the nextCursor value of a list with this order' });
  const direction = descending ? -1 : 1;
  const sorted = vms
    .map((vm) => ({ vm, value: SORT_VALUES[sort](describe(vm)) }))
    .sort(
      ({ value: a }, { value: b }) => direction * (typeof a === 'string' ? compareNames(a, String(b)) : a - Number(b)),
    );
  const end = Number(cursor) + limit;
  return {
    page: sorted.slice(Number(cursor), end).map(({ vm }) => vm),
    nextCursor: end < sorted.length ? String(end) : null,
  };
};
