import type { Schedule } from '@quorate/core/api/schedules';
import { Pause, Play, Send, Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import type { ScheduleAction } from './schedule-item';

type ScheduleActionDialogProps = {
  readonly action: Exclude<ScheduleAction, 'edit'>;
  /** The schedule as it was when the dialog opened. */
  readonly schedule: Schedule;
  readonly disabledReason: string | null;
  readonly onClose: () => void;
  readonly onDone: (message: string) => void;
};

const actionDetails = {
  run: {
    icon: Send,
    verb: 'Run now',
    done: 'was triggered. The new job is in the job list.',
    consequences: ['One extra job is created now. The next scheduled run is not affected.'],
  },
  pause: {
    icon: Pause,
    verb: 'Pause',
    done: 'was paused.',
    consequences: ['The schedule creates no jobs until it is resumed. Existing jobs are not affected.'],
  },
  resume: {
    icon: Play,
    verb: 'Resume',
    done: 'was resumed.',
    consequences: [
      'The next job will be created at the next scheduled time. No jobs are created for times that passed while the schedule was paused.',
    ],
  },
  remove: {
    icon: Trash2,
    verb: 'Delete',
    done: 'was deleted.',
    consequences: [
      'The schedule will create no more jobs. Existing jobs are not affected.',
      'This action cannot be undone.',
    ],
  },
} as const;

/** Asks for confirmation and then runs, pauses, resumes or deletes a schedule. */
export const ScheduleActionDialog = ({
  action,
  schedule,
  disabledReason,
  onClose,
  onDone,
}: ScheduleActionDialogProps) => {
  const { name } = schedule;
  const details = actionDetails[action];
  return (
    <ConfirmDialog
      title={action === 'run' ? `Run schedule ${name} now?` : `${details.verb} schedule ${name}?`}
      name={action === 'remove' ? name : null}
      verb={details.verb}
      icon={details.icon}
      variant={action === 'remove' ? 'danger' : 'primary'}
      disabledReason={disabledReason}
      request={(api) =>
        (input: { name: string }, idempotency): Promise<unknown> =>
          api.schedules[action].mutate(input, idempotency)
        }
      input={{ name }}
      refresh={(trpc) => [trpc.schedules.pathFilter()]}
      errorTitle={
        action === 'run'
          ? 'Failed to run the schedule'
          : `Failed to ${action === 'remove' ? 'delete' : action} the schedule`
      }
      onDone={() => onDone(`Schedule ${name} ${details.done}`)}
      onClose={onClose}
    >
      <Consequences lines={details.consequences} />
    </ConfirmDialog>
  );
};
