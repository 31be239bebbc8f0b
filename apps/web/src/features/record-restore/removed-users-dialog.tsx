'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { ArchiveRestore, UserRoundCheck } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { useApi } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { formatTimestamp } from '../../lib/format';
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
const KEY = 'removed-users';

type RemovedUsersDialogProps = { readonly onClose: () => void /** Told who is back. */; readonly onDone: (userName: string) => void };

/** Users that a snapshot has and the cluster has not, each with the way back. */
export const RemovedUsersDialog = ({ onClose, onDone }: RemovedUsersDialogProps) => {
  const api = useApi();
  const [chosen, setChosen] = useState('');
  const [begins, setBegins] = useState('');
  const [userName, setUserName] = useState<string | null>(null);
  const list = useQuery({ ...ONCE, queryKey: [KEY], queryFn: ({ signal }) => api.backups.list.query({ limit: 200 }, { signal }) });
  const usable = [...new Map(list.data?.snapshots.filter(isUsable).map((one) => [one.name, one])).values()];
  const snapshots = chosen === '' ? usable.slice(0, LOOKED_INTO).map(({ name }) => name) : [chosen];
  const found = useQuery({
    ...ONCE,
    queryKey: [KEY, snapshots, begins],
    queryFn: ({ signal }) => findRemovedUsers(api, { snapshots, begins: begins.toLowerCase() }, signal),
    enabled: snapshots.length > 0,
  });
  const error = list.error ?? found.error;
  const timeOf = (snapshot: string): string => formatTimestamp(Date.parse(usable.find(({ name }) => name === snapshot)?.takenAt ?? ''), 'utc');
  if (userName !== null && found.data)
    return (
      <ComebackDialog snapshot={found.data.snapshot} time={timeOf(found.data.snapshot)} userName={userName} onClose={() => setUserName(null)} onDone={onDone} />
    );
  return (
    <Dialog
      open
      onClose={onClose}
      title="Removed users"
      description="Whoever is in a snapshot can be brought back."
      footer={<Button onClick={onClose}>Cancel</Button>}
    >
      <div className="grid grid-cols-1 gap-3 sm:grid-cols-2">
        <FilterField label="Name begins with" maxLength={64} value={begins} onValue={setBegins} />
        <SelectField
          label="Snapshot"
          options={[{ value: '', label: 'The newest that has any' }, ...usable.map(({ name }) => ({ value: name, label: timeOf(name) }))]}
          value={chosen}
          onValue={setChosen}
        />
      </div>
      {error && <FailureNotice failure={readFailure(error)} what="The snapshot could not be looked into" />}
      {(list.isPending || found.isFetching) && <Skeleton className="h-24" />}
      {list.data && usable.length === 0 && <Empty icon={ArchiveRestore} title="There is no snapshot to bring anybody back from" />}
      {found.data?.names.length === 0 && (
        <Empty icon={UserRoundCheck} title="Nobody is missing">
          <p>Looked back as far as {timeOf(found.data.snapshot)}. For somebody who went before that, choose an older snapshot.</p>
        </Empty>
      )}
      {found.data && found.data.names.length > 0 && (
        <>
          <p role="status" className="text-soft">
            There on {timeOf(found.data.snapshot)}, and not now{found.data.names.length === MOST_LISTED && `; the first ${MOST_LISTED}`}:
          </p>
          <ul aria-label="Removed users" className="divide-y divide-line rounded-lg border border-line">
            {found.data.names.map((name) => (
              <li key={name} className="flex items-center justify-between gap-3 px-3 py-2">
                <span className="font-medium wrap-anywhere">{name}</span>
                <Button size="small" aria-label={`Bring back ${name}…`} onClick={() => setUserName(name)}>
                  Bring back…
                </Button>
              </li>
            ))}
          </ul>
        </>
      )}
    </Dialog>
  );
};

const isUsable = ({ state, isOfThisCluster, isFromBefore }: Snapshot): boolean => state !== 'failed' && (isOfThisCluster || isFromBefore === true);

type ComebackDialogProps = RemovedUsersDialogProps & { readonly snapshot: string; readonly time: string; readonly userName: string };

const ComebackDialog = ({ snapshot, time, userName, onClose, onDone }: ComebackDialogProps) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const plan = useQuery({ ...ONCE, queryKey: [KEY, 'plan', snapshot, userName], queryFn: ({ signal }) => planComeback(api, { snapshot, userName }, signal) });
  const change = useChange({
    run: (input: NonNullable<typeof plan.data>['input'], once) => api.recordRestore.start.mutate(input, once),
    onSuccess: () => {
      void queryClient.invalidateQueries({ predicate: ({ queryKey }) => queryKey[0] !== KEY });
      onDone(userName);
    },
  });
  return (
    <ConfirmDialog
      title={`Bring ${userName} back?`}
      name={null}
      verb="Bring back"
      icon={ArchiveRestore}
      look="primary"
      refusal={useFrame().refusalFor('admin') ?? (plan.data ? plan.data.refusal : 'The plan is not there yet.')}
      busy={change.isPending}
      failure={plan.isError ? readFailure(plan.error) : change.failure}
      what={`${userName} was not brought back`}
      onConfirm={() => plan.data && change.mutate(plan.data.input)}
      onClose={onClose}
    >
      {plan.isPending && <Skeleton className="h-16" />}
      {plan.data && (
        <p>
          {plan.data.refusal ??
            `As on ${time}: with the role ${plan.data.role}${plan.data.isDisabled ? ', disabled' : ''}, and the same ways to sign in. The password of then works once, to choose another. Sessions and recovery codes do not come back.`}
        </p>
      )}
    </ConfirmDialog>
  );
};
