// The etcd records that give OIDC groups their project roles. Users and API tokens have these roles in their own records.

import { hash } from 'node:crypto';
import { ProjectRolesSchema } from '@quorate/core/access/role';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys, keysForResource } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd, type Stored } from '../../../platform/store/records';
import { type CommitOptions, type CommitResult, commit } from '../../../platform/store/txn';
import { keyToPath } from '../../../platform/store/walk-records';

/** An OIDC group that has at least one project role. `name` is a value of the role claim. */
// @stored etcd/access/groups
export const GroupRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  name: z.string(),
  projectRoles: ProjectRolesSchema,
});
export type GroupRecord = z.infer<typeof GroupRecordSchema>;
export const groupCodec = createCodec(GroupRecordSchema);

/** Returns the ID of a group. The name is hashed, because it can contain slashes. */
export const getGroupId = (name: string): string => hash('sha256', name);

/** Creates the store for the roles of OIDC groups. */
export const createProjectMembersStore = (etcd: RecordsEtcd) => {
  const read = (key: string, signal: AbortSignal) => confirmedRead(etcd, () => etcd.get(key, { signal }));
  return {
    getGroup: async (id: string, signal: AbortSignal): Promise<Stored<GroupRecord> | null> => {
      const kv = await read(keys.group(id), signal);
      return kv ? groupCodec.decode(kv) : null;
    },
    /** Saves a group unless it has changed since it was read as `stored`. A group without roles is deleted. */
    saveGroup: (
      stored: Stored<GroupRecord> | null,
      record: GroupRecord,
      options: CommitOptions,
    ): Promise<CommitResult> => {
      const key = keys.group(record.id);
      const isEmpty = Object.keys(record.projectRoles).length === 0;
      const op: Op = isEmpty ? { kind: 'delete', key } : { kind: 'put', key, value: groupCodec.encode(record) };
      // Otherwise, the undo of a cluster restore could return a role that was granted again and then revoked.
      const forgetWithheld: Op[] = isEmpty ? [{ kind: 'delete', key: keys.withheldGrants(keyToPath(key)) }] : [];
      return commit(
        { etcd },
        { compares: [{ kind: 'mod-revision', key, equals: stored?.modRevision ?? 0n }], then: [op, ...forgetWithheld] },
        options,
      );
    },
    /** Returns true if the project exists. For a project other than the default project, the read is linearizable. */
    hasProject: async (project: string, signal: AbortSignal): Promise<boolean> =>
      project === DEFAULT_PROJECT || (await read(keysForResource('projects').getKey(project), signal)) !== null,
  };
};
export type ProjectMembersStore = ReturnType<typeof createProjectMembersStore>;
