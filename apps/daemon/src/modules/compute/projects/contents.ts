/** Verifies that a project is empty before it is deleted. */

import { imageFileName } from '@quorate/core/api/images';
import { AppError } from '@quorate/core/errors/app-error';
import { getProjectOf } from '@quorate/core/resources/names';
import type { Compare } from '@quorate/etcd/api';
import type { Resources } from '../../../platform/resources/resource-store';
import { keysForKind, keysForResource } from '../../../platform/store/keys';
import { createLoadBalancersStore } from '../definitions/load-balancer';
import { createNetworksStore } from '../definitions/network';
import { createPoolsStore } from '../definitions/pool';
import { createProjectsStore } from '../definitions/project';
import { createSecurityGroupsStore } from '../definitions/security-group';
import { createVmsStore } from '../definitions/vm';
import { getVmBackupIndex } from '../definitions/vm-backup-index';
import { createPoliciesStore } from '../definitions/vm-backup-policy';
import { formatNames } from '../pools/deps';

const FILES = keysForKind('files/names');

/**
 * Checks that a project has no resources, VM backups or image uploads.
 *
 * @returns Comparisons that fail if any of these was created after the check.
 * @throws AppError `IN_USE`, with the names of what the project contains.
 */
export const requireEmpty = async (resources: Resources, project: string, signal: AbortSignal): Promise<Compare[]> => {
  const kinds = [
    { kind: 'vms', noun: 'VMs', store: createVmsStore(resources) },
    { kind: 'images', noun: 'images', store: createPoolsStore(resources).images },
    { kind: 'networks', noun: 'networks', store: createNetworksStore(resources) },
    { kind: 'security-groups', noun: 'security groups', store: createSecurityGroupsStore(resources) },
    { kind: 'load-balancers', noun: 'load balancers', store: createLoadBalancersStore(resources) },
    { kind: 'vm-backup-policies', noun: 'VM backup policies', store: createPoliciesStore(resources) },
  ] as const;
  const revision = (await createProjectsStore(resources).read(signal)).revision();
  const [backups, files] = await Promise.all([
    getVmBackupIndex(resources).list(signal),
    resources.etcd.range({ prefix: FILES.prefix, keysOnly: true }, { signal }),
    ...kinds.map(({ store }) => store.read(signal)),
  ]);
  const contents = [
    ...kinds.map(({ kind, noun, store: { cache } }) => {
      const names = [...cache.all().map(({ name }) => name), ...cache.unreadable()];
      return { noun, names: names.filter((name) => getProjectOf(name, kind) === project) };
    }),
    {
      noun: 'VM backups',
      names: backups.filter(({ vmName }) => getProjectOf(vmName) === project).map(({ name }) => name),
    },
    {
      noun: 'uploaded files',
      names: files.kvs
        .map(({ key }) => key.slice(FILES.prefix.length))
        .filter((name) => name.endsWith(imageFileName(`@${project}`))),
    },
  ].filter(({ names }) => names.length > 0);
  if (contents.length > 0)
    throw new AppError('IN_USE', {
      message: `project ${project} still contains ${contents.map(({ noun, names }) => `${noun} (${formatNames(names)})`).join(', ')}`,
      hint: 'Delete these resources first. Only an empty project can be deleted.',
    });
  const keys = [...kinds.map(({ kind }) => keysForResource(kind)), keysForKind('compute/vm-backups'), FILES];
  return keys.map(({ prefix }) => ({ kind: 'none-created-after', prefix, revision }));
};
