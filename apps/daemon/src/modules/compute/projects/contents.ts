/** Verifies that a project is empty before it is deleted. */

import { imageFileName } from '@quorate/core/api/images';
import { networkKind } from '@quorate/core/api/networks';
import { getDeletedBackupsHint } from '@quorate/core/api/vm-backups';
import { AppError } from '@quorate/core/errors/app-error';
import type { Compare } from '@quorate/etcd/api';
import type { Resources } from '../../../platform/resources/resource-store';
import { keysForKind, keysForResource } from '../../../platform/store/keys';
import { isDefaultNetwork } from '../definitions/network';
import { createProjectsStore } from '../definitions/project';
import { RESOURCE_DEFINITIONS } from '../definitions/resources';
import { getVmBackupIndex } from '../definitions/vm-backup-index';
import { formatNames } from '../pools/deps';

const FILES = keysForKind('files/names');

/**
 * Checks that a project has no VM backups, no image uploads, and no resources other than its default network.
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
  const [backups, files] = await Promise.all([
    getVmBackupIndex(resources).list(signal),
    resources.etcd.range({ prefix: FILES.prefix, keysOnly: true }, { signal }),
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
    {
      noun: 'uploaded files',
      names: files.kvs
        .map(({ key }) => key.slice(FILES.prefix.length))
        .filter((name) => name.endsWith(imageFileName(`@${project}`))),
    },
  ].filter(({ names }) => names.length > 0);
  const backupsHint = getDeletedBackupsHint(ownBackups.map(({ recoverableUntilMs }) => recoverableUntilMs ?? 0));
  if (contents.length > 0)
    throw new AppError('IN_USE', {
      message: `project ${project} still contains ${contents.map(({ noun, names }) => `${noun} (${formatNames(names)})`).join(', ')}`,
      hint: `Delete these resources first. Only an empty project can be deleted.${ownBackups.length > 0 ? ` ${backupsHint}` : ''}`,
    });
  const keys = [...kinds.map(({ kind }) => keysForResource(kind.plural)), keysForKind('compute/vm-backups'), FILES];
  return keys.map(({ prefix }) => ({ kind: 'none-created-after', prefix, revision }));
};
