/** Verifies that a project is empty before it is deleted. */

import { networkKind } from '@quorate/core/api/networks';
import { getDeletedBackupsHint } from '@quorate/core/api/vm-backups';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { Compare } from '@quorate/etcd/api';
import type { Resources } from '../../platform/resources/resource-store';
import { keysForKind, keysForResource } from '../../platform/store/keys';
import { readDeviceDefinitions } from '../resources/definitions/device';
import { isDefaultNetwork } from '../resources/definitions/network';
import { createProjectsStore } from '../resources/definitions/project';
import { RESOURCE_DEFINITIONS } from '../resources/definitions/resources';
import { createVmsStore } from '../resources/definitions/vm';
import { getVmBackupIndex } from '../resources/definitions/vm-backup-index';
import { formatNames } from '../storage/pools/deps';

/**
 * Checks that a project has no VM backups, no device grants, and no resources other than its default network.
 *
 * @returns Comparisons that fail if any of these was created after the check.
 * @throws AppError `IN_USE`, with the names of what the project contains.
 */
export const requireEmpty = async (resources: Resources, project: string, signal: AbortSignal): Promise<Compare[]> => {
  const kinds = RESOURCE_DEFINITIONS.filter(({ kind }) => kind.scope === 'project').map((definition) => ({
    kind: definition.kind,
    store: resources.of(definition),
  }));
  const revision = (await createProjectsStore(resources).read(signal)).revision();
  const [backups] = await Promise.all([
    getVmBackupIndex(resources).list(signal),
    ...kinds.map(({ store }) => store.read(signal)),
  ]);
  const ownBackups = backups.filter((backup) => backup.project === project);
  const contents = [
    ...kinds.map(({ kind, store: { cache } }) => ({
      noun: kind.nouns,
      names: [
        ...cache.all().flatMap(({ name, metadata }) => (metadata.project === project ? [name] : [])),
        ...cache.unreadableWithProjects().flatMap((record) => (record.project === project ? [record.name] : [])),
      ].filter((name) => kind !== networkKind || !isDefaultNetwork(name)),
    })),
    {
      noun: 'VM backups',
      names: ownBackups.filter(({ phase }) => phase !== 'deleted').map(({ name }) => name),
    },
    {
      noun: 'deleted VM backups in their recovery period',
      names: ownBackups.filter(({ phase }) => phase === 'deleted').map(({ name }) => name),
    },
  ].filter(({ names }) => names.length > 0);
  const backupsHint = getDeletedBackupsHint(ownBackups.map(({ recoverableUntilMs }) => recoverableUntilMs ?? 0));
  if (contents.length > 0)
    throw new AppError('IN_USE', {
      message: `project ${project} still contains ${contents.map(({ noun, names }) => `${noun} (${formatNames(names)})`).join(', ')}`,
      hint: advice`Delete these resources first. Only an empty project can be deleted.${ownBackups.length > 0 ? advice` ${backupsHint}` : ''}`,
    });
  const keys = [...kinds.map(({ kind }) => keysForResource(kind.plural)), keysForKind('compute/vm-backups')];
  const created = keys.map(({ prefix }): Compare => ({ kind: 'none-created-after', prefix, revision }));
  return [...created, ...(await requireNoGrants(resources, project, signal))];
};

/** A later project with the same name would inherit a grant. Every change of a device updates the allocation guard. */
const requireNoGrants = async (resources: Resources, project: string, signal: AbortSignal) => {
  const { allocationGuard } = await createVmsStore(resources).inventory(signal);
  const definitions = await readDeviceDefinitions(resources, signal);
  const granted = [...definitions].flatMap(([name, { projects }]) => (projects.includes(project) ? [name] : []));
  if (granted.length === 0) return allocationGuard.compares;
  throw new AppError('IN_USE', {
    message: `project ${project} still has grants for devices (${formatNames(granted)})`,
    hint: advice`Revoke each grant first, for example with ${step('edit-device', granted[0], `--revoke ${project}`)}.`,
  });
};
