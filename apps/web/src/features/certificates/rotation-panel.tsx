'use client';

import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Play, RefreshCw, Undo2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { capitalise } from '../../lib/format';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { ToneMark } from '../../ui/tone-mark';
import { caMark, caSteps, keyMark, keySteps, type RotationStep } from './describe-rotation';
import { caRotationQuery, keyRotationQuery } from './rotation-queries';

const dialog = createLazyDialog(() => import('./rotation-dialog').then((file) => file.RotationDialog));

/** Replacing the CA and the cluster key: how far it is, and the way to begin. */
export const RotationPanel = () => {
  const { status, refusalFor } = useFrame();
  const trpc = useTRPC();
  const ca = useQuery(caRotationQuery(trpc));
  const key = useQuery(keyRotationQuery(trpc));
  const [asked, setAsked] = useState<'ca' | 'cluster-key' | null>(null);
  usePreloadDialogs(dialog);
  const failed = ca.error ?? key.error;
  const refusal = refusalFor('admin');
  return (
    <Panel id="rotation" title="CA and cluster key rotation" note="runs while the cluster is online">
      <div className="flex flex-col gap-5">
        {failed && (
          <FailureNotice tone="warning" failure={readFailure(failed)} what="Failed to load the rotation status" />
        )}
        {(ca.isPending || key.isPending) && <Skeleton className="h-20" />}
        {ca.data && (
          <Subject
            name="cluster CA"
            mark={caMark(ca.data.rotation)}
            rotation={ca.data.rotation}
            steps={ca.data.rotation ? caSteps(ca.data.rotation) : []}
            action={
              ca.data.rotation?.canAbort ? (
                <CaRotationActions rotation={ca.data.rotation} refusal={refusal} />
              ) : (
                <Button
                  size="small"
                  icon={RefreshCw}
                  disabledReason={refusal ?? busyReason(ca.data.rotation)}
                  onClick={() => setAsked('ca')}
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
            {ca.data.rotation?.now && <Replicas replicas={ca.data.rotation.replicas} />}
          </Subject>
        )}
        {key.data && (
          <Subject
            name="cluster key"
            mark={keyMark(key.data.rotation)}
            rotation={key.data.rotation}
            steps={key.data.rotation ? keySteps(key.data.rotation) : []}
            action={
              <Button
                size="small"
                icon={RefreshCw}
                disabledReason={refusal ?? busyReason(key.data.rotation)}
                onClick={() => setAsked('cluster-key')}
              >
                Rotate cluster key
              </Button>
            }
          />
        )}
      </div>
      {asked !== null && (
        <dialog.Part
          what={asked}
          fingerprint={status.caFingerprint}
          replicas={status.members.length}
          onClose={() => setAsked(null)}
        />
      )}
    </Panel>
  );
};

const busyReason = (rotation: { readonly now: string | null } | null): string | null =>
  rotation?.now ? 'A rotation is already in progress.' : null;

type SubjectProps = {
  readonly name: string;
  readonly mark: ReturnType<typeof caMark>;
  readonly rotation: { readonly now: string | null; readonly startedAt: string; readonly startedBy: string } | null;
  readonly steps: readonly RotationStep[];
  readonly action: ReactNode;
  readonly children?: ReactNode;
};

const Subject = ({ name, mark, rotation, steps, action, children }: SubjectProps) => (
  <section className="flex flex-col gap-2" aria-label={`Rotation of the ${name}`}>
    <div className="flex flex-wrap items-center justify-between gap-x-4 gap-y-2">
      <p className="flex flex-wrap items-baseline gap-x-3 gap-y-1">
        <span className="inline-block font-medium first-letter:uppercase">{name}</span>
        <ToneMark tone={mark.tone} pill>
          {mark.mark}
        </ToneMark>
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
            aria-current={state === 'now' ? 'step' : undefined}
          >
            {text}
            {state === 'done' && ': completed'}
            {state === 'now' && rotation?.now && (
              <span className="font-normal text-soft wrap-anywhere">: {rotation.now}</span>
            )}
          </li>
        ))}
      </ol>
    )}
    {children}
  </section>
);

const Replicas = ({ replicas }: Pick<CaRotationStatus, 'replicas'>) => (
  <Table
    label="CA rotation status by replica"
    head={
      <>
        <Head>Replica</Head>
        <Head>Trusted CAs</Head>
        <Head>Issuer</Head>
        <Head>Current step</Head>
      </>
    }
  >
    {replicas.map(({ memberId, name, isReachable, trusts, issuer, isStepComplete }) => (
      <tr key={memberId}>
        <RowHead>{name || memberId}</RowHead>
        <Cell>{trusts === null ? 'Unknown' : trusts === 'both' ? 'Old and new CA' : `${capitalise(trusts)} CA`}</Cell>
        <Cell>{issuer === null ? 'Unknown' : `${capitalise(issuer)} CA`}</Cell>
        <Cell>
          <ToneMark tone={isStepComplete ? 'ok' : isReachable ? 'neutral' : 'warning'}>
            {isStepComplete ? 'Completed' : isReachable ? 'Pending' : 'Unreachable'}
          </ToneMark>
        </Cell>
      </tr>
    ))}
  </Table>
);

type CaRotationActionsProps = {
  readonly rotation: Pick<CaRotationStatus, 'canAbort' | 'isHeld'>;
  readonly refusal: string | null;
};

/** What can be done with a replacing of the CA that is under way: let it go on where it is held, and take it back. */
const CaRotationActions = ({ rotation: { canAbort, isHeld }, refusal }: CaRotationActionsProps) => {
  const { ca } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const onSettled = () => queryClient.invalidateQueries(trpc.ca.rotation.queryFilter());
  const abort = useChange({ run: (_: undefined, once) => ca.abort.mutate(undefined, once), onSettled });
  const resume = useChange({ run: (_: undefined, once) => ca.resume.mutate(undefined, once), onSettled });
  return (
    <div className="flex flex-col gap-2">
      <div className="flex flex-wrap gap-2">
        {isHeld && (
          <Button
            size="small"
            look="primary"
            icon={Play}
            busy={resume.isPending}
            disabledReason={refusal}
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
            disabledReason={refusal}
            onClick={() => abort.mutate(undefined)}
          >
            Roll back
          </Button>
        )}
      </div>
      {abort.failure && <FailureNotice failure={abort.failure} what="Failed to roll back the CA rotation" />}
      {resume.failure && <FailureNotice failure={resume.failure} what="Failed to resume the CA rotation" />}
    </div>
  );
};
