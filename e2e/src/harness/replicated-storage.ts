/** Helpers that both drills of replicated storage use. */
import type { StoragePlan } from '@quorate/core/api/storage';
import type { StorageStatus } from '@quorate/core/storage/schemas';

/**
 * Returns the options with which `storage enable`, `add-disk` and `replace-disk` erase disks without a prompt.
 *
 * @param dryRun - The output of `storage enable` or `storage add-disk` with `--dry-run --json`.
 * @param disks - The disks, as HOST:ID.
 */
export const toDiskOptions = (dryRun: string, disks: readonly string[]): string => {
  // The plan is not validated, because it can be from 0.5.0.
  const { candidates }: StoragePlan = JSON.parse(dryRun);
  const options = disks.map((disk) => {
    const candidate = candidates.find(({ host, id }) => `${host}:${id}` === disk);
    if (candidate === undefined) throw new Error(`disk ${disk} is not available: ${dryRun}`);
    return `--disk ${disk}@${candidate.fingerprint}`;
  });
  return `${options.join(' ')} --accept-warnings --yes`;
};

/**
 * Returns the status if the storage is healthy, with three monitors and exactly these disks, given as HOST:ID.
 * Otherwise it throws an error with the status, which `waitFor` reports after its timeout.
 */
export const assertHealthy = (status: StorageStatus, disks: readonly string[]): StorageStatus => {
  const { state, health, hosts } = status;
  const listed = hosts.flatMap(({ name, disks: own }) => own.map((disk) => `${name}:${disk.id} ${disk.state}`));
  const hasDisks = listed.length === disks.length && disks.every((disk) => listed.includes(`${disk} up`));
  const monitors = hosts.flatMap(({ monitor }) => monitor ?? []).join();
  if (state === 'enabled' && health === 'healthy' && hasDisks && monitors === 'up,up,up') return status;
  throw new Error(`the storage is not healthy on ${disks.join(', ')}: ${JSON.stringify(status)}`);
};
