'use client';

import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { ArrowLeft, ArrowRightLeft, Copy, type LucideIcon, Monitor, Pause, Pencil, Play, Power, RotateCcw, Trash2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { ComputeFailure, JobFailure, JobNotice, LINK, machineAddress } from '../../components/compute-parts';
import { ReadFailure } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { PageLink } from '../../components/page-link';
import { PageTabs } from '../../components/page-tabs';
import { useApi } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { COMPUTE, POLL_BUSY_MS, POLL_MS, useComputeChange } from '../../lib/compute-queries';
import { beginSentence, formatBytes, formatPlural } from '../../lib/format';
import { useAddressQuery } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { BackupsPanel } from './backups-panel';
import { ConsolePanel } from './console-panel';
import type { Made } from './create-machine-dialog';
import { doingOf, isOff, obstacleOf, STATES } from './describe-machine';
import { DetailsPanels, MachineEvents, SnapshotsPanel } from './machine-details';
import { CloneDialog, DeleteDialog, EditDialog, MoveDialog, ResetDialog, StopDialog } from './machine-dialogs';
import { MachineState } from './machine-state';

const TABS = [
  ['console', 'Console'],
  ['screen', 'Screen'],
  ['metrics', 'Figures'],
  ['details', 'Disks and networks'],
  ['snapshots', 'Snapshots'],
  ['backups', 'Backups'],
  ['events', 'Events'],
] as const;
const DIALOGS = { stop: StopDialog, reset: ResetDialog, edit: EditDialog, clone: CloneDialog, move: MoveDialog, delete: DeleteDialog } as const;
type Asked = keyof typeof DIALOGS;
type AtOnce = 'start' | 'pause' | 'resume';

type MachineViewProps = { readonly name: string /** Where it was made a moment ago. */; readonly made: Made | null; readonly charts: (vm: Vm) => ReactNode };

/** One machine: what it does, what can be done with it, and its parts as tabs. */
export const MachineView = ({ name, made, charts }: MachineViewProps) => {
  const api = useApi();
  const query = useQuery({
    queryKey: [COMPUTE, 'vm', name],
    queryFn: ({ signal }) => api.vms.get.query({ name }, { signal }).catch(nullIfNone),
    refetchInterval: ({ state }) => (state.data?.task && state.status !== 'error' ? POLL_BUSY_MS : POLL_MS),
  });
  const [address] = useAddressQuery();
  const [asked, setAsked] = useState<Asked | null>(null);
  const act = useComputeChange({ run: (deed: AtOnce, once) => api.vms[deed].mutate({ name }, once) });
  const [isGone, vm] = [query.data === null, query.data ?? undefined];
  // An installer speaks on the screen.
  const tab = TABS.find(([one]) => one === address.get('tab'))?.[0] ?? (vm?.iso ? 'screen' : 'console');
  // One that could not be made leaves nothing behind: only its job tells why.
  const [lastTask, setLastTask] = useState(made && { jobId: made.jobId, kind: 'vm.create' });
  if (vm?.task && vm.task.jobId !== lastTask?.jobId) setLastTask(vm.task);
  const Dialog = asked && DIALOGS[asked];
  return (
    <>
      <div className="flex flex-wrap items-end gap-x-4 gap-y-2">
        <Heading name={name} vm={vm} />
        {vm && (
          <Deeds
            vm={vm}
            busy={act.isPending ? act.variables : null}
            onDeed={(deed) => (deed in DIALOGS ? setAsked(deed as Asked) : act.mutate(deed as AtOnce))}
          />
        )}
      </div>
      {isGone ? (
        <Empty icon={Monitor} title={`There is no machine ${name}`} />
      ) : (
        <ReadFailure error={query.error} what="The machine" isShown={vm !== undefined} />
      )}
      {isGone && lastTask && <JobNotice jobId={lastTask.jobId} doing={doingOf(lastTask.kind)} />}
      {query.isPending && <Skeleton className="h-96" />}
      <ComputeFailure failure={act.failure} what={`${doingOf(act.variables ?? '')} was refused`} />
      {vm && (
        <>
          <Notices vm={vm} onStop={() => setAsked('stop')} />
          <PageTabs label="Parts of the machine" tabs={TABS.map(([one, label]) => ({ href: machineAddress(name, one), label, isCurrent: one === tab }))} />
          {(tab === 'console' || tab === 'screen') && (
            <ConsolePanel key={`${vm.id} ${tab}`} vm={vm} kind={tab === 'screen' ? 'screen' : 'serial'} signIn={made?.signIn} />
          )}
          {tab === 'metrics' && charts(vm)}
          {tab === 'details' && <DetailsPanels vm={vm} />}
          {tab === 'snapshots' && <SnapshotsPanel vm={vm} />}
          {tab === 'backups' && <BackupsPanel vm={vm} />}
          {tab === 'events' && <MachineEvents name={name} />}
          {Dialog && <Dialog vm={vm} onClose={() => setAsked(null)} />}
        </>
      )}
    </>
  );
};

/** That there is none is an answer: as an error it would be forgotten whenever it is asked for again. */
const nullIfNone = (error: unknown): null => {
  if (['NOT_FOUND', 'INVALID_INPUT'].includes(readFailure(error).code)) return null;
  throw error;
};

const Heading = ({ name, vm }: { readonly name: string; readonly vm: Vm | undefined }) => (
  <div className="flex min-w-0 grow flex-col items-start gap-0.5">
    <PageLink href="/vms" className="inline-flex min-h-6 items-center gap-1 rounded-sm text-xs text-soft hover:text-ink">
      <ArrowLeft aria-hidden className="size-3.5" /> All machines
    </PageLink>
    <div className="flex flex-wrap items-center gap-x-3">
      <h1 className="text-2xl leading-tight font-semibold tracking-tight wrap-anywhere">{name}</h1>
      <span role="status" aria-label="State" className="flex">
        {vm && <MachineState vm={vm} pill />}
      </span>
    </div>
    {vm && (
      <p className="text-soft">
        On{' '}
        <PageLink href="/nodes" className={LINK}>
          {vm.node}
        </PageLink>
        , with {formatPlural(vm.cpus, 'processor')} and {formatBytes(vm.memoryBytes)} of memory
      </p>
    )}
  </div>
);

type DeedsProps = { readonly vm: Vm; readonly busy: AtOnce | null; readonly onDeed: (deed: Asked | AtOnce) => void };

const Deeds = ({ vm, busy, onDeed }: DeedsProps) => {
  const refusal = useFrame().refusalFor('operator');
  const isHeld = obstacleOf({ ...vm, task: null }, 'resume') === null;
  const deeds: readonly (readonly [Asked | AtOnce, string, LucideIcon])[] = [
    isOff(vm) ? ['start', 'Start', Play] : ['stop', 'Stop…', Power],
    isHeld ? ['resume', 'Resume', Play] : ['pause', 'Pause', Pause],
    ['reset', 'Reset…', RotateCcw],
    ['edit', 'Edit…', Pencil],
    ['move', 'Move…', ArrowRightLeft],
    ['clone', 'Clone…', Copy],
    ['delete', 'Delete…', Trash2],
  ];
  return (
    <div role="group" aria-label={`What can be done with ${vm.name}`} className="flex flex-wrap items-center gap-2">
      {deeds.map(([deed, label, icon], place) => (
        <Button
          // biome-ignore lint/suspicious/noArrayIndexKey: the focus stays when Start becomes Stop
          key={place}
          look={icon === Play ? 'primary' : deed === 'delete' ? 'quiet-danger' : 'secondary'}
          icon={icon}
          disabledReason={refusal ?? obstacleOf(vm, deed)}
          busy={busy === deed}
          onClick={() => onDeed(deed)}
        >
          {label}
        </Button>
      ))}
    </div>
  );
};

const Notices = ({ vm, onStop }: { readonly vm: Vm; readonly onStop: () => void }) => {
  const refusal = useFrame().refusalFor('operator');
  const { name, task, failure, detail } = vm;
  const { word, tone, meaning } = STATES[vm.state];
  if (task) return <JobNotice key={task.jobId} jobId={task.jobId} doing={doingOf(task.kind)} isQuiet />;
  return (
    <>
      {meaning && (
        <Notice tone={tone} role="status" title={`The state of ${name}: ${word}`}>
          <p className="wrap-anywhere">
            {detail && `${beginSentence(detail).replace(/\.$/, '')}. `}
            {meaning}
          </p>
        </Notice>
      )}
      {failure && (
        <JobFailure title={`${doingOf(failure.kind)} failed`} jobId={failure.jobId} error={failure}>
          {failure.code === 'VM_IGNORES_STOP' && (
            <Button size="small" icon={Power} disabledReason={refusal ?? obstacleOf(vm, 'stop')} onClick={onStop}>
              Pull the plug…
            </Button>
          )}
        </JobFailure>
      )}
      {vm.isRestartNeeded && <Notice tone="info" title="It was changed since it started: that takes a stop and a start. A reset is not enough." />}
    </>
  );
};
