import type { Schedule } from '@quorate/core/api/schedules';
import { useQueryClient } from '@tanstack/react-query';
import { CalendarPlus, Save } from 'lucide-react';
import { useNow } from '../../components/clock';
import { FormSelect, FormSwitch } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { JobDraftFields } from '../../components/jobs/job-draft-fields';
import { memberLabel, sortMembers } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import {
  newScheduleDraft,
  type ScheduleRequest,
  scheduleFormRules,
  toEditRequest,
  toScheduleDraft,
} from './schedule-draft';
import { TimingFields } from './timing-fields';

type ScheduleDialogProps = {
  /** The schedule to edit, as it was when the dialog opened, or null to create a schedule. */
  readonly existing: Schedule | null;
  /** The live list. */
  readonly latest: readonly Schedule[];
  readonly disabledReason: string | null;
  readonly onClose: () => void;
  readonly onDone: (message: string) => void;
};

const missedOptions = [
  { value: 'once', label: 'Run once to catch up' },
  { value: 'skip', label: 'Skip missed runs' },
  { value: 'all', label: 'Run all (up to 100)' },
] as const;
const overlapOptions = [
  { value: 'allow', label: 'Run concurrently' },
  { value: 'skip', label: 'Skip the new run' },
] as const;

/** Creates or edits a schedule, and previews its next run times. */
export const ScheduleDialog = ({ existing, latest, disabledReason, onClose, onDone }: ScheduleDialogProps) => {
  const { schedules } = useApi();
  const { status } = usePageContext();
  const nowMs = useNow();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const saveMutation = useApiMutation({
    run: schedules.put.mutate,
    onSettled: () => void queryClient.invalidateQueries(trpc.schedules.pathFilter()),
  });
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const { form, control, toEdit } = useApiForm({
    ...scheduleFormRules(nowMs),
    defaultValues: existing ? toScheduleDraft(existing, zone) : newScheduleDraft(zone),
    onChange: () => saveMutation.isError && saveMutation.reset(),
  });
  const current = latest.find(({ name }) => name === existing?.name);
  const toRequest = (input: ScheduleRequest) =>
    existing ? toEditRequest(toEdit(input), { opened: existing, current }) : { ...input, ifNoneMatch: '*' as const };
  const save = (input: ScheduleRequest): void =>
    saveMutation.mutate(toRequest(input), {
      onSuccess: () => onDone(`Schedule ${input.name} was ${existing ? 'updated' : 'created'}.`),
    });
  return (
    <FormDialog
      form={form}
      title={existing ? `Edit ${existing.name}` : 'Create schedule'}
      description="The schedule creates exactly one job in the cluster at each scheduled time."
      verb={existing ? 'Save' : 'Create'}
      icon={existing ? Save : CalendarPlus}
      rule={null}
      disabledReason={disabledReason}
      mutation={saveMutation}
      errorTitle="Failed to save the schedule"
      onSubmit={save}
      onClose={onClose}
    >
      {!existing && <NameField control={control} name="name" placeholder="nightly-report" maxLength={63} />}
      <TimingFields />
      <JobDraftFields
        replicas={sortMembers(status.members)
          .filter(({ name }) => name !== '')
          .map(memberLabel)}
        withDelay={false}
      />
      <div className="grid grid-cols-1 gap-3 sm:grid-cols-2">
        <FormSelect control={control} name="missed" label="Missed runs" options={missedOptions} />
        <FormSelect
          control={control}
          name="overlap"
          label="If the previous job is still running"
          options={overlapOptions}
        />
      </div>
      <FormSwitch control={control} name="isPaused">
        Paused (creates no jobs until resumed)
      </FormSwitch>
    </FormDialog>
  );
};
