/**
 * Handles restored credentials whose newer revocations are unknown. Any of them may have been revoked after the backup,
 * so the review lists them, and no token works until an administrator has accepted the review.
 */
import { formatProjectRoles } from '@quorate/core/access/project-access';
import { tryDecode } from '../../../platform/store/records';
import { type RecordChange, toListedChange } from './change-list';
import { apiTokenRule, type CredentialRule, joinTokenRule, userRule } from './credential-rules';
import { type DataSet, pairRecords, readLiveKinds } from './data-sets';
import { type GuardedContext, toChangeWrite, writeInBatches } from './store';

/** Adds the enabled accounts and the valid API tokens to the list of the review `id`. */
export const listUnverifiedCredentials = async (context: GuardedContext, id: string): Promise<void> => {
  const { data } = await readLiveKinds(context.etcd, [userRule.storedKind, apiTokenRule.storedKind], context.signal);
  const describe = <T extends { role: string; projectRoles?: Parameters<typeof formatProjectRoles>[0] }>(
    rule: CredentialRule<T>,
    isValid: (record: T) => boolean,
    advice: string,
  ): RecordChange[] =>
    listRecords(data, rule)
      .filter(({ record }) => isValid(record))
      .map(({ key, record }) => {
        const roles = [record.role, formatProjectRoles(record.projectRoles)].filter(Boolean).join(', ');
        const name = rule.getName?.(record) ?? key;
        return { key, kind: rule.storedKind, name, action: 'added', details: [`Roles: ${roles}.`, advice] };
      });
  const changes = [
    ...describe(userRule, ({ isDisabled }) => !isDisabled, 'The account has its password from the backup.'),
    ...describe(apiTokenRule, ({ revokedAtMs }) => revokedAtMs === null, 'Revoke the token if it must not work again.'),
  ];
  const entries = changes.map((change) => toChangeWrite(id, toListedChange(change)));
  await writeInBatches(context, entries, null);
};

/** Suspends the API tokens, and revokes the unused join tokens, which may also have been used after the backup. */
export const suspendTokens = async (context: GuardedContext, nowMs: number): Promise<void> => {
  await updateRecords(context, apiTokenRule, (token) =>
    token.revokedAtMs === null && !token.awaitsReview ? { ...token, awaitsReview: true } : null,
  );
  await updateRecords(context, joinTokenRule, (token) =>
    token.revokedAtMs === null && token.uses.length < token.maxUses ? { ...token, revokedAtMs: nowMs } : null,
  );
};

/** Lets the suspended API tokens work again. */
export const releaseTokens = (context: GuardedContext): Promise<void> =>
  updateRecords(context, apiTokenRule, ({ awaitsReview, ...token }) => (awaitsReview ? token : null));

/** Writes the records for which `update` does not return null. Throws `CONFLICT` after a concurrent write. */
const updateRecords = async <T>(context: GuardedContext, rule: CredentialRule<T>, update: (record: T) => T | null) => {
  const { data } = await readLiveKinds(context.etcd, [rule.storedKind], context.signal);
  const writes = listRecords(data, rule).flatMap(({ key, record }) => {
    const updated = update(record);
    return updated === null ? [] : [{ key, value: rule.codec.encode(updated) }];
  });
  await writeInBatches(context, writes, data);
};

const listRecords = <T>(data: DataSet, { storedKind, codec }: CredentialRule<T>) =>
  pairRecords({ current: data, target: data }, storedKind).flatMap(({ key, target }) => {
    const record = target && tryDecode(codec, target);
    return record ? [{ key, record }] : [];
  });
