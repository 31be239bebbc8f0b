import type { JobPhase } from '@quorate/core/jobs/phase';
import { Ban, CalendarClock, CirclePlay, Hourglass, type LucideIcon, RotateCw, ShieldAlert } from 'lucide-react';
import type { Tone } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';

type JobPhaseLook = {
  readonly tone: Tone;
  readonly words: string;
  readonly meaning: string;
  readonly icon?: LucideIcon;
};

/** How each phase of a job is told, in the order in which people ask for them: what lives, what needs somebody, what is over. */
export const jobPhaseLooks = {
  running: { tone: 'info', words: 'Running', meaning: 'in progress', icon: CirclePlay },
  queued: { tone: 'neutral', words: 'Queued', meaning: 'waiting for a worker', icon: Hourglass },
  retrying: { tone: 'warning', words: 'Retrying', meaning: 'waiting to retry', icon: RotateCw },
  scheduled: { tone: 'neutral', words: 'Scheduled', meaning: 'will run later', icon: CalendarClock },
  quarantined: { tone: 'critical', words: 'Quarantined', meaning: 'needs attention', icon: ShieldAlert },
  failed: { tone: 'critical', words: 'Failed', meaning: 'will not be retried' },
  succeeded: { tone: 'ok', words: 'Succeeded', meaning: 'completed' },
  cancelled: { tone: 'neutral', words: 'Canceled', meaning: 'will not run', icon: Ban },
} as const satisfies Record<JobPhase, JobPhaseLook>;

/** The phases in the order of the table. */
export const JOB_PHASE_ORDER = Object.keys(jobPhaseLooks) as JobPhase[];

/** The phase of a job in words with its icon. */
export const JobPhaseMark = ({ phase, pill = false }: { readonly phase: JobPhase; readonly pill?: boolean }) => {
  const look: JobPhaseLook = jobPhaseLooks[phase];
  return (
    <ToneMark tone={look.tone} icon={look.icon} pill={pill}>
      {look.words}
    </ToneMark>
  );
};
