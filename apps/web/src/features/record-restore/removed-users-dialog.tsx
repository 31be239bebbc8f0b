'use client';

import type { Snapshot } from '@quorate/core/backup/reports';
import { matchQuery, useQuery } from '@tanstack/react-query';
import { ArchiveRestore, UserRoundCheck } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatTimestamp } from '../../lib/format';
import { derivedQueryKey } from '../../lib/query-options';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { SelectField } from '../../ui/select-field';
import { Skeleton } from '../../ui/skeleton';
import { findRemovedUsers, MAX_LISTED_USERS, planUserRestore } from './removed-users';

/** The number of recent backups that are searched by default. It is small because opening each backup takes time. */
const DEFAULT_BACKUPS_TO_SEARCH = 3;
/** Options for queries that open a backup, which is too expensive to retry or refetch automatically. */
const FETCH_ONCE = { staleTime: Number.POSITIVE_INFINITY, gcTime: 0, retry: false } as const;

type RemovedUsersDialogProps = {
  readonly onClose: () => void;
  /** Called with the name of the restored user. */
  readonly onDone: (userName: string) => void;
};

/** Lists the users that exist in a cluster backup but not in the live data, and offers to restore each of them. */
export const RemovedUsersDialog = ({ onClose, onDone }: RemovedUsersDialogProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const [selectedBackup, setSelectedBackup] = useState('');
  const [namePrefix, setNamePrefix] = useState('');
  const [userName, setUserName] = useState<string | null>(null);
  const list = useQuery(trpc.backups.list.queryOptions({ limit: 200 }, { refetchOnWindowFocus: false }));
  const usable = [
    ...new Map(list.data?.snapshots.filter(isUsable).map((snapshot) => [snapshot.name, snapshot])).values(),
  ];
  const snapshots =
    selectedBackup === '' ? usable.slice(0, DEFAULT_BACKUPS_TO_SEARCH).map(({ name }) => name) : [selectedBackup];
  const removedUsers = useQuery({
    ...FETCH_ONCE,
    queryKey: derivedQueryKey(trpc.recordRestore.pathKey(), { view: 'removed-users', snapshots, namePrefix }),
    queryFn: ({ signal }) => findRemovedUsers(api, { snapshots, namePrefix: namePrefix.toLowerCase() }, signal),
    enabled: snapshots.length > 0,
  });
  const error = list.error ?? removedUsers.error;
  const formatBackupTime = (snapshot: string): string =>
    formatTimestamp(Date.parse(usable.find(({ name }) => name === snapshot)?.takenAt ?? ''), 'utc');
  if (userName !== null && removedUsers.data)
    return (
      <RestoreUserDialog
        snapshot={removedUsers.data.snapshot}
        time={formatBackupTime(removedUsers.data.snapshot)}
        userName={userName}
        onClose={() => setUserName(null)}
        onDone={onDone}
      />
    );
  return (
    <Dialog
      open
      onClose={onClose}
      title="Deleted users"
      description="You can restore a deleted user from a cluster backup."
      footer={<Button onClick={onClose}>Cancel</Button>}
    >
      <div className="grid grid-cols-1 gap-3 sm:grid-cols-2">
        <FilterField label="Username prefix" maxLength={64} value={namePrefix} onValue={setNamePrefix} />
        <SelectField
          label="Backup"
          options={[
            { value: '', label: 'Latest backup with deleted users' },
            ...usable.map(({ name }) => ({ value: name, label: formatBackupTime(name) })),
          ]}
          value={selectedBackup}
          onValue={setSelectedBackup}
        />
      </div>
      {error && <FailureNotice failure={toApiFailure(error)} errorTitle="Failed to search the backup" />}
      {(list.isPending || removedUsers.isFetching) && <Skeleton className="h-24" />}
      {list.data && usable.length === 0 && <Empty icon={ArchiveRestore} title="No backups to restore users from" />}
      {removedUsers.data?.names.length === 0 && (
        <Empty icon={UserRoundCheck} title="No deleted users found">
          <p>
            Searched backups back to {formatBackupTime(removedUsers.data.snapshot)}. To find a user who was deleted
            before then, select an older backup.
          </p>
        </Empty>
      )}
      {removedUsers.data && removedUsers.data.names.length > 0 && (
        <>
          <p role="status" className="text-soft">
            Users in the backup from {formatBackupTime(removedUsers.data.snapshot)} that no longer exist
            {removedUsers.data.names.length === MAX_LISTED_USERS && ` (first ${MAX_LISTED_USERS} shown)`}:
          </p>
          <ul aria-label="Deleted users" className="divide-y divide-line rounded-lg border border-line">
            {removedUsers.data.names.map((name) => (
              <li key={name} className="flex items-center justify-between gap-3 px-3 py-2">
                <span className="font-medium wrap-anywhere">{name}</span>
                <Button size="small" aria-label={`Restore ${name}…`} onClick={() => setUserName(name)}>
                  Restore…
                </Button>
              </li>
            ))}
          </ul>
        </>
      )}
    </Dialog>
  );
};

const isUsable = ({ state, isOfThisCluster, isFromEarlierGeneration }: Snapshot): boolean =>
  state !== 'failed' && (isOfThisCluster || isFromEarlierGeneration === true);

type RestoreUserDialogProps = RemovedUsersDialogProps & {
  readonly snapshot: string;
  readonly time: string;
  readonly userName: string;
};

/** Previews the restore of one deleted user, and performs it after confirmation. */
const RestoreUserDialog = ({ snapshot, time, userName, onClose, onDone }: RestoreUserDialogProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const plan = useQuery({
    ...FETCH_ONCE,
    queryKey: derivedQueryKey(trpc.recordRestore.plan.mutationKey(), { snapshot, userName }),
    queryFn: ({ signal }) => planUserRestore(api, { snapshot, userName }, signal),
  });
  return (
    <ConfirmDialog
      title={`Restore user ${userName}?`}
      verb="Restore"
      icon={ArchiveRestore}
      variant="primary"
      rule="admin"
      disabledReason={plan.data ? plan.data.disabledReason : 'The restore preview is still loading.'}
      request={(api) => async (input: NonNullable<typeof plan.data>['input'] | undefined, idempotency) =>
        input && api.recordRestore.start.mutate(input, idempotency)
      }
      input={plan.data?.input}
      refresh={(trpc) => [{ predicate: (query) => !matchQuery(trpc.recordRestore.pathFilter(), query) }]}
      errorTitle={`Failed to restore user ${userName}`}
      onDone={() => onDone(userName)}
      onClose={onClose}
    >
      {plan.isPending && <Skeleton className="h-16" />}
      {plan.data && (
        <p>
          {plan.data.disabledReason ??
            `The user will be restored as of ${time}, with the ${plan.data.role} role.${plan.data.isDisabled ? ' The account will remain disabled.' : ''} The old password, passkeys, recovery codes and API tokens stay invalid, so reset the password afterward.`}
        </p>
      )}
      {plan.isError && (
        <FailureNotice failure={toApiFailure(plan.error)} errorTitle={`Failed to restore user ${userName}`} />
      )}
    </ConfirmDialog>
  );
};
