/**
 * Connects the uploaded package to this host: reports which Quorate version the host can switch to, and asks systemd to
 * install the package.
 */
import { join } from 'node:path';
import type { Programs } from '@quorate/core/cluster/programs';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import { type RunningRelease, UPGRADES_DIR } from '@quorate/host/running-release';
import { INSTALL_UNIT, startUnit, unitState } from '@quorate/host/systemd';
import type { ServiceContext } from '../../../platform/context';
import { requireSpareBytes } from '../../../platform/spare-space';
import { writeInstallRequest } from './install-request';
import type { LocalUpgradeDeps } from './local-upgrade';
import { createUploadedPackageStore } from './store';
import { archivePath, createUploadedPackages, UNPACKED_FACTOR, type UploadedPackages } from './uploaded-package';

type LocalReleaseContext = Pick<ServiceContext, 'client' | 'clock' | 'etcd' | 'observer' | 'paths'> & {
  /** The release that this process runs. */
  readonly program: RunningRelease;
};

const packageDir = ({ paths }: LocalReleaseContext): string => join(paths.dataDir, 'package');

/** Creates the manager of the uploaded package from the service context. */
export const createLocalUploadedPackages = (context: LocalReleaseContext): UploadedPackages =>
  createUploadedPackages({
    store: createUploadedPackageStore(context.etcd),
    dir: packageDir(context),
    otherReplicaUrls: () =>
      context.observer.feed
        .get()
        .members.flatMap(({ isSelf, replicaUrl }) => (isSelf || replicaUrl === null ? [] : [replicaUrl])),
    stream: (file) => context.client().stream(file),
    clock: context.clock,
    requireSpace: (bytes) =>
      requireSpareBytes(context.paths, { path: packageDir(context), bytes, action: 'storing the upgrade package' }),
  });

/**
 * Returns the version that this host can switch to: a new release on disk, or otherwise the uploaded package if the
 * host can install it.
 */
export const findAvailableRelease = async (
  { program }: LocalReleaseContext,
  packages: UploadedPackages,
  signal: AbortSignal,
): Promise<Pick<Programs['quorate'], 'onDisk' | 'isNew'>> => {
  const onDisk = await program.refresh(signal);
  if (onDisk.isNew || !program.isReplaceable) return onDisk;
  // A plan cannot wait for a large download. The upgrade loop downloads the archive before this replica's turn.
  const uploaded = await packages.find(signal);
  if (
    uploaded === null ||
    uploaded.version === QUORATE_VERSION ||
    (await unitState({ unit: INSTALL_UNIT, signal })) === 'absent'
  )
    return onDisk;
  return { onDisk: uploaded.version, isNew: true };
};

/**
 * Returns the function that has the host install the uploaded package. The function starts the installation once per
 * upgrade attempt. The host takes a few seconds, and then restarts this replica.
 */
export const createInstaller = (
  context: LocalReleaseContext,
  packages: UploadedPackages,
): LocalUpgradeDeps['install'] => {
  let requestedAttempt = '';
  return async (version, attempt, signal) => {
    if (context.program.onDisk().isNew) return false;
    const uploaded = await packages.sync(signal);
    if (uploaded?.version !== version)
      throw new AppError('NOT_FOUND', { message: `the Quorate ${version} package is no longer on this host` });
    if (requestedAttempt !== attempt) {
      const bytes = UNPACKED_FACTOR * uploaded.sizeBytes;
      await requireSpareBytes(context.paths, { path: UPGRADES_DIR, bytes, action: 'installing the upgrade package' });
      await writeInstallRequest({ archive: archivePath(packageDir(context), uploaded), attempt });
      await startUnit(INSTALL_UNIT, { signal });
    }
    requestedAttempt = attempt;
    return true;
  };
};
