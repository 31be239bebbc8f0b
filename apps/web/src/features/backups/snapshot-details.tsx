'use client';

import { roleAllows } from '@quorate/core/access/role-allows';
import type { Snapshot } from '@quorate/core/api/backups';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Download, FolderSearch, GitCompare, ShieldCheck, TimerReset, Trash2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { PageLink } from '../../components/page-link';
import { useApi, useServing, useTRPC } from '../../lib/api-context';
import { navigate } from '../../lib/navigate';
import { saveAddress } from '../../lib/save-file';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { backupStatusQuery, operationsKey } from './backup-queries';
import { DeleteSnapshotDialog } from './delete-snapshot-dialog';
import { downloadRefusal } from './download-refusal';
import { snapshotCommands } from './snapshot-commands';
import { SnapshotCopies } from './snapshot-copies';
import { SnapshotFacts } from './snapshot-facts';
import { SnapshotKeys } from './snapshot-keys';
import { reasonOf } from './snapshot-looks';

type SnapshotDetailsProps = {
  readonly snapshot: Snapshot;
  readonly others: readonly Snapshot[];
  readonly onFollow: (jobId: string) => void;
  readonly onGone: (news: string) => void;
};

/** What there is to know of one snapshot. */
export const SnapshotDetails = ({ snapshot, others, onFollow, onGone }: SnapshotDetailsProps) => {
  const { refusalFor } = useFrame();
  const [isDeleting, setIsDeleting] = useState(false);
  return (
    <>
      <div className="flex flex-col gap-3">
        <p className="wrap-anywhere">{sentenceOf(snapshot)}</p>
        <div role="group" aria-label="Actions" className="flex flex-wrap gap-2">
          <LookInside name={snapshot.name} />
          <VerifyButton snapshot={snapshot} onFollow={onFollow} />
          <RestoreClusterButton name={snapshot.name} isBroken={snapshot.state === 'failed'} />
          <DownloadSnapshot snapshot={snapshot} refusal={refusalFor('admin')} />
          <Button icon={Trash2} disabledReason={refusalFor('admin')} onClick={() => setIsDeleting(true)}>
            Delete…
          </Button>
        </div>
      </div>
      <Part title="Copies and verification">
        <SnapshotCopies copies={snapshot.copies} />
      </Part>
      <SnapshotFacts snapshot={snapshot} />
      <Part title="Records by type">
        <SnapshotKeys keys={snapshot.keys} />
      </Part>
      <Part title="CLI commands">
        <SnapshotCommandList snapshot={snapshot} />
      </Part>
      <p className="flex flex-wrap gap-x-4 text-xs">
        <JobsLink kind="backup.snapshot">View backup jobs</JobsLink>
        <JobsLink kind="backup.verify">View verification jobs</JobsLink>
      </p>
      {isDeleting && (
        <DeleteSnapshotDialog
          snapshot={snapshot}
          others={others}
          refusal={refusalFor('admin')}
          onClose={() => setIsDeleting(false)}
          onDone={onGone}
        />
      )}
    </>
  );
};

const sentenceOf = (snapshot: Snapshot): string => {
  const reason = reasonOf(snapshot);
  if (snapshot.state === 'verified') return `This backup is verified: ${reason}.`;
  if (snapshot.state === 'failed') return `Do not rely on this backup. Verification failed: ${reason}.`;
  return `This backup is not verified yet: ${reason}.`;
};

const JobsLink = ({ kind, children }: { readonly kind: string; readonly children: ReactNode }) => (
  <PageLink
    href={`/jobs?kind=${kind}`}
    className="text-soft underline decoration-field underline-offset-4 hover:text-ink"
  >
    {children}
  </PageLink>
);

const Part = ({ title, children }: { readonly title: string; readonly children: ReactNode }) => (
  <section aria-label={title} className="flex flex-col gap-2">
    <h3 className="text-sm font-semibold">{title}</h3>
    {children}
  </section>
);

/** Leads to the dialog that plans a restore of the whole cluster (`?restore=`). */
const RestoreClusterButton = ({ name, isBroken }: { readonly name: string; readonly isBroken: boolean }) => {
  const { refusalFor, status } = useFrame();
  const isUnderWay = status.healthChecks.some(({ code }) => code === 'RESTORE_RUNNING');
  const reason =
    refusalFor('admin') ??
    (isUnderWay ? 'A restore is in progress.' : null) ??
    (isBroken ? 'This backup cannot be restored because all of its copies failed verification.' : null);
  return (
    <Button
      icon={TimerReset}
      disabledReason={reason}
      onClick={() => navigate(`/backups?restore=${encodeURIComponent(name)}`)}
    >
      Restore cluster…
    </Button>
  );
};

/** What else can be done with a snapshot, to be carried to a host. */
const SnapshotCommandList = ({ snapshot }: { readonly snapshot: Snapshot }) => {
  const status = useQuery(backupStatusQuery(useTRPC())).data?.status;
  return (
    <>
      {snapshotCommands(snapshot, status?.replicas ?? []).map(({ label, hint, text }) => (
        <CopyBlock key={label} label={label} hint={hint} text={text} />
      ))}
    </>
  );
};

/** Leads into the snapshot. Looking needs no quorum, so that only the role decides. */
const LookInside = ({ name }: { readonly name: string }) => {
  const { reader } = useFrame();
  const refusal = roleAllows(reader.role, 'operator')
    ? null
    : `This action requires the operator role. Your role is ${reader.role}.`;
  return (
    <>
      <Button icon={FolderSearch} disabledReason={refusal} onClick={() => navigate(`/backups?browse=${name}`)}>
        Browse
      </Button>
      <Button
        icon={GitCompare}
        disabledReason={refusal}
        onClick={() => navigate(`/backups?browse=${name}&view=compare`)}
      >
        Compare
      </Button>
    </>
  );
};

type VerifyButtonProps = { readonly snapshot: Snapshot; readonly onFollow: (jobId: string) => void };

/** Restores it in a throwaway etcd, as a job to be followed. */
const VerifyButton = ({ snapshot, onFollow }: VerifyButtonProps) => {
  const { backups } = useApi();
  const { refusalFor } = useFrame();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const change = useChange({
    run: (input: { readonly name: string }, once) => backups.verify.mutate(input, once),
    onSuccess: ({ jobId }) => {
      void queryClient.invalidateQueries({ queryKey: operationsKey(trpc) });
      onFollow(jobId);
    },
  });
  return (
    <>
      <Button
        icon={ShieldCheck}
        disabledReason={refusalFor('operator')}
        busy={change.isPending}
        onClick={() => change.mutate({ name: snapshot.name })}
      >
        Verify
      </Button>
      {change.failure && (
        <div className="order-last basis-full">
          <FailureNotice failure={change.failure} what="Failed to start the verification" />
        </div>
      )}
    </>
  );
};

/** Gets a ticket for the file, and lets the browser save it by itself: nothing of it passes through the page. */
const DownloadSnapshot = ({ snapshot, refusal }: { readonly snapshot: Snapshot; readonly refusal: string | null }) => {
  const { backups } = useApi();
  const serving = useServing();
  const change = useChange({
    run: (input: { readonly name: string }, once) => backups.download.mutate(input, once),
    onSuccess: ({ file }) => saveAddress(snapshot.name, serving.url + file),
  });
  return (
    <>
      <Button
        icon={Download}
        disabledReason={refusal ?? downloadRefusal(snapshot)}
        busy={change.isPending}
        onClick={() => change.mutate({ name: snapshot.name })}
      >
        Download
      </Button>
      {change.failure && (
        <div className="order-last basis-full">
          <FailureNotice failure={change.failure} what="Failed to download the file" />
        </div>
      )}
    </>
  );
};
