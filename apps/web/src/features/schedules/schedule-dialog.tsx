'use client';

import type { Schedule } from '@quorate/core/api/schedules';
import { useQueryClient } from '@tanstack/react-query';
import { CalendarPlus, Save } from 'lucide-react';
import { useId } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { FormSelect, FormSwitch, FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { useFrame } from '../../components/frame';
import { JobDraftFields } from '../../components/jobs/job-draft-fields';
import { memberLabel, sortMembers } from '../../components/member-label';
import { useApi, useTRPC } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { draftOf, newScheduleDraft, type ScheduleWish, scheduleFormRules } from './schedule-draft';
import { TimingFields } from './timing-fields';

type ScheduleDialogProps = {
  /** The schedule to change, as it was when the dialog opened; null: a new one. */
  readonly edited: Schedule | null;
  readonly refusal: string | null;
  readonly onClose: () => void;
  readonly onDone: (news: string) => void;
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

/** Makes or changes a schedule, and shows when it will run before it is saved. */
export const ScheduleDialog = ({ edited, refusal, onClose, onDone }: ScheduleDialogProps) => {
  const { schedules } = useApi();
  const { status } = useFrame();
  const nowMs = useNow();
  const formId = useId();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const saving = useChange({
    run: (input: ScheduleWish, once) => schedules.put.mutate(input, once),
    onSettled: () => void queryClient.invalidateQueries(trpc.schedules.pathFilter()),
  });
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const { form, control } = useApiForm({
    ...scheduleFormRules(nowMs, edited),
    defaultValues: edited ? draftOf(edited, zone) : newScheduleDraft(zone),
    onChange: () => saving.isError && saving.reset(),
  });
  const save = (input: ScheduleWish): void =>
    saving.mutate(input, { onSuccess: () => onDone(`Schedule ${input.name} was ${edited ? 'updated' : 'created'}.`) });
  return (
    <Dialog
      open
      sticky
      onClose={onClose}
      title={edited ? `Edit ${edited.name}` : 'Create schedule'}
      description="The schedule creates exactly one job in the cluster at each scheduled time."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            type="submit"
            form={formId}
            look="primary"
            icon={edited ? Save : CalendarPlus}
            disabledReason={refusal}
            busy={saving.isPending}
          >
            {edited ? 'Save' : 'Create'}
          </Button>
        </>
      }
    >
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-4"
        isBlocked={refusal !== null || saving.isPending}
        onSubmit={save}
      >
        {!edited && (
          <FormText
            control={control}
            name="name"
            label="Name"
            mono
            placeholder="nightly-report"
            autoCapitalize="none"
            autoComplete="off"
            spellCheck={false}
            maxLength={63}
          />
        )}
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
      </Form>
      {saving.failure && <FailureNotice failure={saving.failure} what="Failed to save the schedule" />}
    </Dialog>
  );
};
