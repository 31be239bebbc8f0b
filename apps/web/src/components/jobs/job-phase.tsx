import type { JobPhase } from '@quorate/core/jobs/phase';
import { Ban, CalendarClock, CirclePlay, Hourglass, type LucideIcon, RotateCw, ShieldAlert } from 'lucide-react';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';

type JobPhaseStyle = {
  readonly tone: Tone;
  readonly label: string;
  readonly meaning: string;
  readonly icon?: LucideIcon;
};

/**
 * The display style of each job phase, in display order: active jobs first, then jobs that need attention, then
 * finished jobs.
 */
export const JOB_PHASE_STYLES = {
  running: { tone: 'info', label: 'Running', meaning: 'in progress', icon: CirclePlay },
  queued: { tone: 'neutral', label: 'Queued', meaning: 'waiting for a worker', icon: Hourglass },
  retrying: { tone: 'warning', label: 'Retrying', meaning: 'waiting to retry', icon: RotateCw },
  scheduled: { tone: 'neutral', label: 'Scheduled', meaning: 'will run later', icon: CalendarClock },
  quarantined: { tone: 'critical', label: 'Quarantined', meaning: 'needs attention', icon: ShieldAlert },
  failed: { tone: 'critical', label: 'Failed', meaning: 'will not be retried' },
  succeeded: { tone: 'ok', label: 'Succeeded', meaning: 'completed' },
  cancelled: { tone: 'neutral', label: 'Canceled', meaning: 'will not run', icon: Ban },
} as const satisfies Record<JobPhase, JobPhaseStyle>;

/** The job phases in display order. */
export const JOB_PHASE_ORDER = Object.keys(JOB_PHASE_STYLES) as JobPhase[];

export const JobPhaseLabel = ({ phase }: { readonly phase: JobPhase }) => {
  const style: JobPhaseStyle = JOB_PHASE_STYLES[phase];
  return (
    <StatusLabel tone={style.tone} icon={style.icon}>
      {style.label}
    </StatusLabel>
  );
};
