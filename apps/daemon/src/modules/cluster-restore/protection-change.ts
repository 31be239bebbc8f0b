/** Describes the records that a restore review or a record restore writes, in the terms of `platform/consent`. */
import { projectKind } from '@quorate/core/api/projects';
import { securityGroupKind } from '@quorate/core/api/security-groups';
import { vmBackupPolicyKind } from '@quorate/core/api/vm-backup-policies';
import type { ProtectionChange } from '@quorate/core/consequences/protection-state';
import { tryParseJson } from '@quorate/core/text/json';
import * as z from 'zod';
import { keys, keysForResource } from '../../platform/store/keys';
import { ScheduleRecordSchema } from '../jobs/schedules/store';

const PolicySchema = z.object({ project: z.string(), spec: vmBackupPolicyKind.responseSpec });
const GroupSchema = z.object({ project: z.string(), spec: securityGroupKind.responseSpec });
const ProjectSchema = z.object({ spec: projectKind.responseSpec }).transform(({ spec }) => spec);
const PoolSchema = z.object({ nodes: z.array(z.string()), isShared: z.boolean() });

/** A record that this version cannot read protects nothing, and therefore counts as deleted. */
export const toRestoredProtection = (
  writes: readonly { readonly key: string; readonly value: Uint8Array | null }[],
): ProtectionChange => {
  const listEntries = <Entry>(prefix: string, schema: z.ZodType<Entry>) =>
    writes
      .filter(({ key }) => key.startsWith(prefix))
      .map(({ key, value }) => {
        const entry = value && schema.safeParse(tryParseJson(Buffer.from(value).toString())).data;
        return [key.slice(prefix.length), entry ?? null] as const;
      });
  return {
    policies: listEntries(keysForResource('vm-backup-policies').prefix, PolicySchema),
    groups: listEntries(keysForResource('security-groups').prefix, GroupSchema),
    projects: listEntries(keysForResource('projects').prefix, ProjectSchema),
    pools: listEntries(keysForResource('pools').prefix, PoolSchema),
    schedules: listEntries(keys.schedules, ScheduleRecordSchema),
  };
};
