// The wizard that enables replicated storage, adds disks or replaces a disk. The user selects disks, and then reviews
// the plan and confirms the erase. The Storage page shows the progress of the resulting operation.

import {
  DEFAULT_STORAGE_POOL,
  EnableStorageInputSchema,
  type PlanStorageInput,
  PlanStorageInputSchema,
  type StoragePlan,
} from '@quorate/core/api/storage';
import type { Check } from '@quorate/core/plans/check';
import { COPIES } from '@quorate/core/storage/ceph';
import type { CandidateDisk, StorageStatus } from '@quorate/core/storage/schemas';
import { useQuery } from '@tanstack/react-query';
import { Eraser } from 'lucide-react';
import { useState } from 'react';
import { ActionDialog } from '../../components/action-dialog';
import { CheckList } from '../../components/check-list';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ReadFailure } from '../../components/failure-notice';
import { FormCheckboxList, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toOptional } from '../../components/form/form-rules';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { CapacityFacts } from './capacity-facts';
import { refreshStorage } from './storage-queries';

type ReplacedDisk = { readonly osd: number; readonly id: string; readonly host: string };
type WizardProps = {
  readonly status: StorageStatus;
  readonly replaces?: ReplacedDisk | undefined;
  readonly onClose: () => void;
};
/** `title` names the wizard. `isSetup` is true if it enables the storage, and false if it adds disks. */
type StepProps = WizardProps & { readonly title: string; readonly isSetup: boolean };
type Selection = PlanStorageInput & { readonly pool: string };

const NO_MUTATION = { isPending: false, failure: null };
const SelectionSchema = PlanStorageInputSchema.extend({ pool: EnableStorageInputSchema.shape.pool });

export const DiskWizard = (props: WizardProps) => {
  const { status, replaces } = props;
  const [isSetup] = useState(status.state !== 'enabled');
  const [selection, setSelection] = useState<Selection | null>(null);
  const [isReviewing, setIsReviewing] = useState(false);
  const addTitle = replaces ? `Replace disk ${replaces.id} of ${replaces.host}` : 'Add replicated disks';
  const step = { ...props, isSetup, title: isSetup ? 'Set up replicated storage' : addTitle };
  if (selection && isReviewing)
    return <ReviewStep {...step} selection={selection} onBack={() => setIsReviewing(false)} />;
  const review = (next: Selection): void => {
    setSelection(next);
    setIsReviewing(true);
  };
  return <SelectDisksStep {...step} previous={selection} onNext={review} />;
};

/** Loads a plan once. A plan never changes without a click, so that the erase applies only to what the user has read. */
const usePlan = (input: PlanStorageInput) =>
  useQuery(useTRPC().storage.plan.queryOptions(input, { staleTime: Number.POSITIVE_INFINITY, gcTime: 0 }));

const toKey = ({ host, id }: PlanStorageInput['disks'][number]): string => `${host}/${id}`;
const describeContents = ({ contents }: CandidateDisk): string => contents.join(', ') || 'no known content';

const toOption = (disk: CandidateDisk) => {
  const { id, path, model, sizeBytes, isRotational, contents } = disk;
  const facts = [path, model, formatBytes(sizeBytes), isRotational ? 'HDD' : 'SSD'].filter(Boolean).join(', ');
  const warning = contents.length > 0 ? `, contains ${describeContents(disk)}` : '';
  return { value: toKey(disk), label: `${id} (${facts})${warning}` };
};

type SelectProps = StepProps & { readonly previous: Selection | null; readonly onNext: (selection: Selection) => void };

const SelectDisksStep = ({ title, isSetup, status, replaces, previous, onNext, onClose }: SelectProps) => {
  const { data: plan, error, isFetching, refetch } = usePlan({ disks: [] });
  const candidates = plan?.candidates ?? [];
  const hosts = [...new Set(candidates.map(({ host }) => host))];
  const select = (keys: readonly string[]) => candidates.filter((disk) => keys.includes(toKey(disk)));
  const { form, control, values } = useApiForm({
    schema: SelectionSchema,
    defaultValues: {
      disks: previous?.disks.map(toKey) ?? [],
      pool: previous?.pool ?? status.pool ?? DEFAULT_STORAGE_POOL,
      network: previous?.network ?? (isSetup ? status.network : null) ?? '',
    },
    toInput: ({ disks, pool, network }): Selection => ({
      disks: select(disks).map(({ host, id }) => ({ host, id })),
      pool,
      network: toOptional(network),
    }),
    messages: { network: 'Enter an IPv4 network such as 10.1.0.0/24, or leave the field empty.' },
  });
  // The pool and the network can be chosen until Ceph exists.
  const isFirstSetup = status.health === null;
  const lacksHosts = plan !== undefined && isFirstSetup && hosts.length < COPIES;
  const advice = isSetup
    ? 'Select at least one disk on each of three hosts. SSDs of the same size work best.'
    : 'Select a disk on a storage host, or on another host to add it.';
  return (
    <FormDialog
      form={form}
      title={title}
      description={`Step 1 of 2. ${replaces ? 'Select the new disk. The old disk is removed when its data is safe.' : advice}`}
      verb="Run checks"
      rule="admin"
      disabledReason={select(values.disks).length === 0 ? 'Select the disks.' : null}
      extraButtons={
        <Button busy={isFetching} onClick={() => void refetch()}>
          Rescan disks
        </Button>
      }
      mutation={NO_MUTATION}
      errorTitle="Failed to check the disks"
      onSubmit={onNext}
      onClose={onClose}
    >
      <ReadFailure error={error} subject="The disks" hasStaleData={plan !== undefined} />
      {plan === undefined && !error && <ProgressBar label="Listing the disks of all hosts" percent={null} />}
      {lacksHosts && (
        <Notice tone="warning" title="Fewer than three hosts have an available disk">
          <CheckList label="Failures and warnings" checks={plan.checks.filter(({ verdict }) => verdict !== 'pass')} />
        </Notice>
      )}
      {plan && hosts.length === 0 && (
        <p className="text-soft">No host has an available disk. The Disks tab of a host shows what uses each disk.</p>
      )}
      {hosts.map((host) => (
        <fieldset key={host} className="flex min-w-0 flex-col gap-2 wrap-anywhere">
          <legend className="mb-1 text-sm font-medium">{host}</legend>
          <FormCheckboxList
            control={control}
            name="disks"
            options={candidates.filter((disk) => disk.host === host).map(toOption)}
          />
        </fieldset>
      ))}
      {isFirstSetup && plan && !lacksHosts && (
        <>
          <NameField control={control} name="pool" label="Storage pool" />
          <FormText
            control={control}
            name="network"
            label="Storage network (optional)"
            mono
            placeholder="10.1.0.0/24"
            hint="A separate network for Ceph. Every host needs an address in it. It cannot be changed later."
          />
        </>
      )}
    </FormDialog>
  );
};

type ReviewProps = StepProps & { readonly selection: Selection; readonly onBack: () => void };

const ReviewStep = (props: ReviewProps) => {
  const { title, selection, replaces, onBack, onClose } = props;
  const {
    data: plan,
    error,
    isFetching,
    refetch,
  } = usePlan({ disks: selection.disks, network: selection.network, replaces: replaces?.osd });
  const checkAgain = (): void => void refetch();
  // The confirmation is unmounted during each check, so the user must confirm every new plan.
  if (plan && !error && !isFetching) return <ConfirmStep {...props} plan={plan} onCheckAgain={checkAgain} />;
  return (
    <ActionDialog
      holds="input"
      title={title}
      description="Step 2 of 2. Quorate checks the disks, the memory, the clocks and the network. Nothing is erased yet."
      verb="Check again"
      variant="primary"
      busy={isFetching}
      action={checkAgain}
      extraButtons={<Button onClick={onBack}>Back</Button>}
      onClose={onClose}
    >
      {isFetching ? (
        <ProgressBar label="Running the checks" percent={null} />
      ) : (
        <ReadFailure error={error} subject="The plan" />
      )}
    </ActionDialog>
  );
};

type ConfirmProps = ReviewProps & { readonly plan: StoragePlan; readonly onCheckAgain: () => void };

const ConfirmStep = ({ title, isSetup, selection, replaces, plan, onBack, onCheckAgain, onClose }: ConfirmProps) => {
  const [acceptWarnings, setAcceptWarnings] = useState(false);
  const hasFailures = plan.checks.some(({ verdict }) => verdict === 'fail');
  const hasWarnings = plan.checks.some(({ verdict }) => verdict === 'warn');
  const warningReason = hasWarnings && !acceptWarnings ? 'Accept the warnings, or fix their causes.' : null;
  const newDisks = {
    disks: plan.disks.map(({ host, id, fingerprint }) => ({ host, id, fingerprint })),
    acceptWarnings,
  };
  const dialog = {
    title,
    description: 'Step 2 of 2. Review the checks and the disks that will be erased.',
    name: hasFailures ? null : `erase ${formatPlural(plan.disks.length, 'disk')}`,
    icon: Eraser,
    rule: 'admin' as const,
    disabledReason: hasFailures ? 'Fix the failed checks, and then check again.' : warningReason,
    extraButtons: (
      <>
        <Button onClick={onBack}>Back</Button>
        <Button onClick={onCheckAgain}>Check again</Button>
      </>
    ),
    refresh: refreshStorage,
    awaitRefresh: true,
    onClose,
  };
  const content = (
    <>
      <Checks checks={plan.checks} />
      {!hasFailures && <PlanEffects plan={plan} replaces={replaces} />}
      {hasWarnings && !hasFailures && (
        <Checkbox checked={acceptWarnings} onChange={setAcceptWarnings}>
          Continue despite the warnings
        </Checkbox>
      )}
    </>
  );
  return isSetup ? (
    <ConfirmDialog
      {...dialog}
      holds="input"
      verb="Erase and set up"
      request={(api) => api.storage.enable.mutate}
      input={{ ...newDisks, pool: selection.pool, network: selection.network }}
      errorTitle="Failed to start the setup"
    >
      {content}
    </ConfirmDialog>
  ) : (
    <ConfirmDialog
      {...dialog}
      holds="input"
      verb={replaces ? 'Erase and replace' : 'Erase and add'}
      request={(api) => api.storage.addDisks.mutate}
      input={{ ...newDisks, replaces: replaces?.osd }}
      errorTitle="Failed to add the disks"
    >
      {content}
    </ConfirmDialog>
  );
};

/** Lists failures and warnings. The checks that have passed are collapsed. */
const Checks = ({ checks }: { readonly checks: readonly Check[] }) => {
  const passed = checks.filter(({ verdict }) => verdict === 'pass');
  const problems = checks.filter(({ verdict }) => verdict !== 'pass');
  return (
    <div className="flex flex-col gap-2">
      {problems.length > 0 && <CheckList label="Failures and warnings" checks={problems} />}
      {passed.length > 0 && (
        <details>
          <summary className="cursor-pointer py-0.5 text-soft">{formatPlural(passed.length, 'check')} passed</summary>
          <CheckList label="Passed checks" checks={passed} />
        </details>
      )}
    </div>
  );
};

const PlanEffects = ({ plan: { capacity, release, disks }, replaces }: Pick<ConfirmProps, 'plan' | 'replaces'>) => (
  <>
    <dl className="grid grid-cols-2 gap-x-6">
      <CapacityFacts {...capacity} />
    </dl>
    {replaces && <p className="text-soft">These amounts still include disk {replaces.id}, which will be removed.</p>}
    {release?.notice && !release.isAcknowledged && (
      <Notice tone="warning" title={`Ceph ${release.version} is no longer supported upstream`}>
        <p>{release.notice}</p>
      </Notice>
    )}
    <Notice tone="critical" title={`All data on ${disks.length === 1 ? 'this disk' : 'these disks'} will be erased`}>
      {disks.map((disk) => (
        <p key={toKey(disk)} className="wrap-anywhere">
          <span className="font-mono">{disk.id}</span> on {disk.host} ({formatBytes(disk.sizeBytes)}):{' '}
          {describeContents(disk)}
        </p>
      ))}
    </Notice>
  </>
);
