'use client';

import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Play, RefreshCw, Undo2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalize } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import {
  getCaRotationBadge,
  getKeyRotationBadge,
  listCaRotationSteps,
  listKeyRotationSteps,
  type RotationStep,
} from './describe-rotation';
import { caRotationQuery, keyRotationQuery } from './rotation-queries';

const rotationDialog = createLazyDialog(() => import('./rotation-dialog').then((file) => file.RotationDialog));

/** Shows the progress of the CA rotation and the cluster key rotation, with buttons to start them. */
export const RotationPanel = () => {
  const { status, disabledReasonFor } = usePageContext();
  const trpc = useTRPC();
  const ca = useQuery(caRotationQuery(trpc));
  const key = useQuery(keyRotationQuery(trpc));
  const [dialogTarget, setDialogTarget] = useState<'ca' | 'cluster-key' | null>(null);
  usePreloadDialogs(rotationDialog);
  const error = ca.error ?? key.error;
  const disabledReason = disabledReasonFor('admin');
  return (
    <Panel id="rotation" title="CA and cluster key rotation" note="runs while the cluster is online">
      <div className="flex flex-col gap-5">
        {error && (
          <FailureNotice tone="warning" failure={toApiFailure(error)} errorTitle="Failed to load the rotation status" />
        )}
        {(ca.isPending || key.isPending) && <Skeleton className="h-20" />}
        {ca.data && (
          <RotationSection
            name="cluster CA"
            badge={getCaRotationBadge(ca.data.rotation)}
            rotation={ca.data.rotation}
            steps={ca.data.rotation ? listCaRotationSteps(ca.data.rotation) : []}
            action={
              ca.data.rotation?.canAbort ? (
                <CaRotationActions rotation={ca.data.rotation} disabledReason={disabledReason} />
              ) : (
                <Button
                  size="small"
                  icon={RefreshCw}
                  disabledReason={disabledReason ?? getBusyReason(ca.data.rotation)}
                  onClick={() => setDialogTarget('ca')}
                >
                  Rotate CA
                </Button>
              )
            }
          >
            {ca.data.rotation?.isHeld && (
              <p className="max-w-prose text-soft">
                The rotation pauses when all replicas trust both CAs. Before you resume it, give your clients both CA
                certificates: <code className="font-mono text-xs">quorate ca bundle</code>
              </p>
            )}
            {ca.data.rotation?.now && <ReplicaProgressTable replicas={ca.data.rotation.replicas} />}
          </RotationSection>
        )}
        {key.data && (
          <RotationSection
            name="cluster key"
            badge={getKeyRotationBadge(key.data.rotation)}
            rotation={key.data.rotation}
            steps={key.data.rotation ? listKeyRotationSteps(key.data.rotation) : []}
            action={
              <Button
                size="small"
                icon={RefreshCw}
                disabledReason={disabledReason ?? getBusyReason(key.data.rotation)}
                onClick={() => setDialogTarget('cluster-key')}
              >
                Rotate cluster key
              </Button>
            }
          />
        )}
      </div>
      {dialogTarget !== null && (
        <rotationDialog.Component
          target={dialogTarget}
          fingerprint={status.caFingerprint}
          replicas={status.members.length}
          onClose={() => setDialogTarget(null)}
        />
      )}
    </Panel>
  );
};

const getBusyReason = (rotation: { readonly now: string | null } | null): string | null =>
  rotation?.now ? 'A rotation is already in progress.' : null;

type RotationSectionProps = {
  readonly name: string;
  readonly badge: ReturnType<typeof getCaRotationBadge>;
  readonly rotation: { readonly now: string | null; readonly startedAt: string; readonly startedBy: string } | null;
  readonly steps: readonly RotationStep[];
  readonly action: ReactNode;
  readonly children?: ReactNode;
};

/**
 * The status of one kind of rotation. `rotation.now` describes the current activity and is null when the rotation has
 * finished.
 */
const RotationSection = ({ name, badge, rotation, steps, action, children }: RotationSectionProps) => (
  <section className="flex flex-col gap-2" aria-label={`Rotation of the ${name}`}>
    <div className="flex flex-wrap items-center justify-between gap-x-4 gap-y-2">
      <p className="flex flex-wrap items-center gap-x-3 gap-y-1">
        <span className="inline-block font-medium first-letter:uppercase">{name}</span>
        <StatusLabel tone={badge.tone} pill>
          {badge.label}
        </StatusLabel>
        {rotation && (
          <span className="text-xs text-faint wrap-anywhere">
            started <TimeText at={rotation.startedAt} /> by {rotation.startedBy}
          </span>
        )}
      </p>
      {action}
    </div>
    {steps.length > 0 && (
      <ol className="flex flex-col gap-1">
        {steps.map(({ text, state }) => (
          <li
            key={text}
            className={state === 'next' ? 'text-faint' : state === 'done' ? 'text-soft' : 'font-medium'}
            aria-current={state === 'current' ? 'step' : undefined}
          >
            {text}
            {state === 'done' && ': completed'}
            {state === 'current' && rotation?.now && (
              <span className="font-normal text-soft wrap-anywhere">: {rotation.now}</span>
            )}
          </li>
        ))}
      </ol>
    )}
    {children}
  </section>
);

const ReplicaProgressTable = ({ replicas }: Pick<CaRotationStatus, 'replicas'>) => (
  <DataTable
    label="CA rotation status by replica"
    isWide
    rows={replicas}
    getRowId={({ memberId }) => memberId}
    columns={[
      {
        header: 'Replica',
        cell: ({ memberId, name }) => name || memberId,
        sortValue: ({ memberId, name }) => name || memberId,
      },
      {
        header: 'Trusted CAs',
        cell: ({ trusts }) =>
          trusts === null ? 'Unknown' : trusts === 'both' ? 'Old and new CA' : `${capitalize(trusts)} CA`,
      },
      { header: 'Issuer', cell: ({ issuer }) => (issuer === null ? 'Unknown' : `${capitalize(issuer)} CA`) },
      {
        header: 'Current step',
        cell: ({ isReachable, isStepComplete }) => (
          <StatusLabel tone={isStepComplete ? 'ok' : isReachable ? 'neutral' : 'warning'}>
            {isStepComplete ? 'Completed' : isReachable ? 'Pending' : 'Unreachable'}
          </StatusLabel>
        ),
        sortValue: ({ isStepComplete }) => isStepComplete,
      },
    ]}
  />
);

type CaRotationActionsProps = {
  readonly rotation: Pick<CaRotationStatus, 'canAbort' | 'isHeld'>;
  readonly disabledReason: string | null;
};

/** The buttons that resume a paused CA rotation and that roll back a CA rotation in progress. */
const CaRotationActions = ({ rotation: { canAbort, isHeld }, disabledReason }: CaRotationActionsProps) => {
  const { ca } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const onSettled = () => queryClient.invalidateQueries(trpc.ca.rotation.queryFilter());
  const abort = useApiMutation({
    run: (_: undefined, idempotency) => ca.abort.mutate(undefined, idempotency),
    onSettled,
  });
  const resume = useApiMutation({
    run: (_: undefined, idempotency) => ca.resume.mutate(undefined, idempotency),
    onSettled,
  });
  return (
    <div className="flex flex-col gap-2">
      <div className="flex flex-wrap gap-2">
        {isHeld && (
          <Button
            size="small"
            variant="primary"
            icon={Play}
            busy={resume.isPending}
            disabledReason={disabledReason}
            onClick={() => resume.mutate(undefined)}
          >
            Resume
          </Button>
        )}
        {canAbort && (
          <Button
            size="small"
            icon={Undo2}
            busy={abort.isPending}
            disabledReason={disabledReason}
            onClick={() => abort.mutate(undefined)}
          >
            Roll back
          </Button>
        )}
      </div>
      {abort.failure && <FailureNotice failure={abort.failure} errorTitle="Failed to roll back the CA rotation" />}
      {resume.failure && <FailureNotice failure={resume.failure} errorTitle="Failed to resume the CA rotation" />}
    </div>
  );
};
