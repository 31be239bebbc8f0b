/** The program that the cluster was given, as this host has it and can put it in place. */
import { join } from 'node:path';
import type { Programs } from '@quorate/core/cluster/programs';
import { AppError } from '@quorate/core/errors/app-error';
import { QUORATE_VERSION } from '@quorate/core/version';
import type { OwnProgram } from '@quorate/host/own-program';
import { INSTALL_UNIT, startUnit, unitState } from '@quorate/host/systemd';
import type { Here } from '../../../platform/context';
import { archiveOf, createGivenPrograms, type GivenPrograms } from './given-program';
import { writeOrder } from './install-order';
import type { OwnUpgradeDeps } from './own-upgrade';
import { createGivenProgramStore } from './store';

type GivenHere = Pick<Here, 'client' | 'clock' | 'etcd' | 'observer' | 'paths'> & {
  /** The program of this process. */
  readonly program: OwnProgram;
};

const givenDir = ({ paths }: GivenHere): string => join(paths.dataDir, 'program');

export const openGivenPrograms = (here: GivenHere): GivenPrograms =>
  createGivenPrograms({
    store: createGivenProgramStore(here.etcd),
    dir: givenDir(here),
    others: () =>
      here.observer.feed
        .get()
        .members.flatMap(({ isSelf, replicaUrl }) => (isSelf || replicaUrl === null ? [] : [replicaUrl])),
    stream: (file) => here.client().stream(file),
    clock: here.clock,
  });

/** What lies on the disk, else what the cluster was given, where this host can put that in place. */
export const newestHere = async (
  { program }: GivenHere,
  programs: GivenPrograms,
  signal: AbortSignal,
): Promise<Pick<Programs['quorate'], 'onDisk' | 'isNew'>> => {
  const onDisk = await program.look(signal);
  if (onDisk.isNew || !program.isReplaceable) return onDisk;
  // A plan cannot wait for a large download. The upgrade loop downloads the archive before this replica's turn.
  const given = await programs.find(signal);
  if (
    given === null ||
    given.version === QUORATE_VERSION ||
    (await unitState({ unit: INSTALL_UNIT, signal })) === 'absent'
  )
    return onDisk;
  return { onDisk: given.version, isNew: true };
};

/** Orders it once for each attempt: the host takes some seconds, and then restarts this replica. */
export const createInstall = (here: GivenHere, programs: GivenPrograms): OwnUpgradeDeps['install'] => {
  let ordered = '';
  return async (version, attempt, signal) => {
    if (here.program.onDisk().isNew) return false;
    const given = await programs.keep(signal);
    if (given?.version !== version)
      throw new AppError('NOT_FOUND', { message: `the Quorate ${version} package is no longer on this host` });
    if (ordered !== attempt) {
      await writeOrder({ archive: archiveOf(givenDir(here), given), attempt });
      await startUnit(INSTALL_UNIT, { signal });
    }
    ordered = attempt;
    return true;
  };
};
