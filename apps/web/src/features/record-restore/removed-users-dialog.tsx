'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { matchQuery, useQuery, useQueryClient } from '@tanstack/react-query';
import { ArchiveRestore, UserRoundCheck } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { formatTimestamp } from '../../lib/format';
import { derivedQueryKey } from '../../lib/query-options';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { SelectField } from '../../ui/select-field';
import { Skeleton } from '../../ui/skeleton';
import { findRemovedUsers, MOST_LISTED, planComeback } from './removed-users';

/** So many are opened unasked, the newest first: each takes a moment. */
const LOOKED_INTO = 3;
/** What opens a snapshot is asked once. */
const ONCE = { staleTime: Number.POSITIVE_INFINITY, gcTime: 0, retry: false } as const;

type RemovedUsersDialogProps = {
  readonly onClose: () => void /** Told who is back. */;
  readonly onDone: (userName: string) => void;
};

/** Users that a snapshot has and the cluster has not, each with the way back. */
export const RemovedUsersDialog = ({ onClose, onDone }: RemovedUsersDialogProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const [chosen, setChosen] = useState('');
  const [begins, setBegins] = useState('');
  const [userName, setUserName] = useState<string | null>(null);
  const list = useQuery(trpc.backups.list.queryOptions({ limit: 200 }, { refetchOnWindowFocus: false }));
  const usable = [...new Map(list.data?.snapshots.filter(isUsable).map((one) => [one.name, one])).values()];
  const snapshots = chosen === '' ? usable.slice(0, LOOKED_INTO).map(({ name }) => name) : [chosen];
  const found = useQuery({
    ...ONCE,
    queryKey: derivedQueryKey(trpc.recordRestore.pathKey(), { view: 'removed-users', snapshots, begins }),
    queryFn: ({ signal }) => findRemovedUsers(api, { snapshots, begins: begins.toLowerCase() }, signal),
    enabled: snapshots.length > 0,
  });
  const error = list.error ?? found.error;
  const timeOf = (snapshot: string): string =>
    formatTimestamp(Date.parse(usable.find(({ name }) => name === snapshot)?.takenAt ?? ''), 'utc');
  if (userName !== null && found.data)
    return (
      <ComebackDialog
        snapshot={found.data.snapshot}
        time={timeOf(found.data.snapshot)}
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
        <FilterField label="Username prefix" maxLength={64} value={begins} onValue={setBegins} />
        <SelectField
          label="Backup"
          options={[
            { value: '', label: 'Latest backup with deleted users' },
            ...usable.map(({ name }) => ({ value: name, label: timeOf(name) })),
          ]}
          value={chosen}
          onValue={setChosen}
        />
      </div>
      {error && <FailureNotice failure={readFailure(error)} what="Failed to search the backup" />}
      {(list.isPending || found.isFetching) && <Skeleton className="h-24" />}
      {list.data && usable.length === 0 && <Empty icon={ArchiveRestore} title="No backups to restore users from" />}
      {found.data?.names.length === 0 && (
        <Empty icon={UserRoundCheck} title="No deleted users found">
          <p>
            Searched backups back to {timeOf(found.data.snapshot)}. To find a user who was deleted before then, select
            an older backup.
          </p>
        </Empty>
      )}
      {found.data && found.data.names.length > 0 && (
        <>
          <p role="status" className="text-soft">
            Users in the backup from {timeOf(found.data.snapshot)} that no longer exist
            {found.data.names.length === MOST_LISTED && ` (first ${MOST_LISTED} shown)`}:
          </p>
          <ul aria-label="Deleted users" className="divide-y divide-line rounded-lg border border-line">
            {found.data.names.map((name) => (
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

type ComebackDialogProps = RemovedUsersDialogProps & {
  readonly snapshot: string;
  readonly time: string;
  readonly userName: string;
};

const ComebackDialog = ({ snapshot, time, userName, onClose, onDone }: ComebackDialogProps) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const plan = useQuery({
    ...ONCE,
    queryKey: derivedQueryKey(trpc.recordRestore.plan.mutationKey(), { snapshot, userName }),
    queryFn: ({ signal }) => planComeback(api, { snapshot, userName }, signal),
  });
  const change = useChange({
    run: (input: NonNullable<typeof plan.data>['input'], once) => api.recordRestore.start.mutate(input, once),
    onSuccess: () => {
      void queryClient.invalidateQueries({ predicate: (query) => !matchQuery(trpc.recordRestore.pathFilter(), query) });
      onDone(userName);
    },
  });
  return (
    <ConfirmDialog
      title={`Restore user ${userName}?`}
      name={null}
      verb="Restore"
      icon={ArchiveRestore}
      look="primary"
      refusal={
        useFrame().refusalFor('admin') ?? (plan.data ? plan.data.refusal : 'The restore preview is still loading.')
      }
      busy={change.isPending}
      failure={plan.isError ? readFailure(plan.error) : change.failure}
      what={`Failed to restore user ${userName}`}
      onConfirm={() => plan.data && change.mutate(plan.data.input)}
      onClose={onClose}
    >
      {plan.isPending && <Skeleton className="h-16" />}
      {plan.data && (
        <p>
          {plan.data.refusal ??
            `The user will be restored as of ${time}, with the ${plan.data.role} role and the same sign-in methods.${plan.data.isDisabled ? ' The account will remain disabled.' : ''} The old password must be changed at the first sign-in. Sessions and recovery codes are not restored.`}
        </p>
      )}
    </ConfirmDialog>
  );
};
