'use client';

import type { UpgradePlan } from '@quorate/core/api/upgrade';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { ArrowUpCircle } from 'lucide-react';
import { useDeferredValue } from 'react';
import { useForm } from 'react-hook-form';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { FormCheckbox, FormTextArea } from '../../components/form/fields';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useApiMutation } from '../../lib/use-api-mutation';
import { FileField } from '../../ui/file-field';
import { Skeleton } from '../../ui/skeleton';
import { TONE_STYLES } from '../../ui/tone';
import { CHECK_DISPLAY, formatRound, parsePaths, readBase64 } from './describe-upgrade';
import { upgradePlanQuery } from './upgrade-queries';

type UpgradeDialogProps = { readonly disabledReason: string | null; readonly onClose: () => void };

/**
 * Shows the plan and the checks for a rolling upgrade, optionally uploads a Quorate package, and starts the upgrade.
 */
export const UpgradeDialog = ({ disabledReason, onClose }: UpgradeDialogProps) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  // The server validates these values when it computes the plan.
  const { control, watch } = useForm({ defaultValues: { paths: '', downgrade: false, snapshot: true } });
  const { paths, downgrade, snapshot } = watch();
  // Each plan request queries every host, so defer the paths instead of sending a request for every keystroke.
  const options = { etcd: parsePaths(useDeferredValue(paths)), downgrade, snapshot };
  const plan = useQuery(upgradePlanQuery(trpc, options));
  /** Uploads a package. `fileKey` makes the inputs for different files distinguishable. */
  const upload = useApiMutation({
    run: async ({ file }: { readonly file: File; readonly fileKey: string }, idempotency) =>
      (await api.upgrade.uploadPackage.mutate({ archive: await readBase64(file) }, idempotency)).package,
    onSuccess: () => queryClient.invalidateQueries(trpc.upgrade.plan.pathFilter()),
  });
  const confirm = plan.data?.confirm ?? null;
  const planProblem = confirm === null ? 'Either there is nothing to upgrade, or a check has failed.' : null;
  const packageHint = upload.data
    ? describeUploadedPackage(upload.data.version, plan.data)
    : 'Optional. Upload a release archive (.tar.gz) or quorate_…_all.deb. By default, the release installed on the hosts is used. To install a release with apt, use Updates on the Hosts page.';
  return (
    <ConfirmDialog
      title="Upgrade all replicas"
      name="upgrade"
      verb="Start upgrade"
      icon={ArrowUpCircle}
      variant="primary"
      disabledReason={
        disabledReason ??
        (upload.isPending ? 'The package is still being uploaded.' : null) ??
        (plan.isPending ? 'Checking the installed versions on each host.' : planProblem)
      }
      request={(api) => api.upgrade.start.mutate}
      input={{ ...options, confirm: confirm ?? '' }}
      refresh={(trpc) => [trpc.upgrade.pathFilter()]}
      awaitRefresh
      errorTitle="Failed to start the upgrade"
      onClose={onClose}
    >
      {plan.error && (
        <FailureNotice failure={toApiFailure(plan.error)} errorTitle="Failed to check the installed versions" />
      )}
      {plan.isPending && <Skeleton className="h-32" />}
      {plan.data && <Plan plan={plan.data} />}
      <FileField
        label="Quorate package"
        accept=".gz,.deb"
        hint={upload.isPending ? 'Uploading and verifying the package…' : packageHint}
        onFile={(file) =>
          file !== null && upload.mutate({ file, fileKey: `${file.name} ${file.size} ${file.lastModified}` })
        }
      />
      {upload.failure && <FailureNotice failure={upload.failure} errorTitle="Failed to upload the package" />}
      <FormTextArea
        control={control}
        name="paths"
        label="etcd binary paths"
        hint="Optional. Enter one path per line. Each path must exist on every host. By default, the configured etcd binary is used."
        placeholder="/opt/etcd-3.6/etcd"
        rows={2}
      />
      <FormCheckbox control={control} name="snapshot">
        Create and verify a cluster backup first
      </FormCheckbox>
      <FormCheckbox control={control} name="downgrade">
        Allow downgrade to an older version
      </FormCheckbox>
    </ConfirmDialog>
  );
};

const describeUploadedPackage = (version: string, plan: UpgradePlan | undefined): string =>
  plan?.replicas.every(({ programs }) => programs?.quorate.running === version)
    ? `All replicas already run Quorate ${version}. To install a different build of this version, run "quorated install FILE" on each host.`
    : `Quorate ${version} was uploaded to all replicas.`;

const Plan = ({ plan: { replicas, rounds, missing, notes, gates } }: { readonly plan: UpgradePlan }) => (
  <div className="flex flex-col gap-3">
    {rounds.length === 0 ? (
      <p>All replicas already run the versions that are installed on their hosts.</p>
    ) : (
      <ol aria-label="Upgrade steps" className="flex list-decimal flex-col gap-1 pl-5">
        {rounds.map((round) => (
          <li key={`${round.program} ${round.version}`}>
            <span className="font-medium">{formatRound(round)}</span>
            <span className="text-soft">: {replicas.map(({ name }) => name).join(', then ')}</span>
          </li>
        ))}
      </ol>
    )}
    <ul aria-label="Checks" className="flex flex-col gap-1">
      {gates.map(({ gate, outcome, detail }) => {
        const { tone, label } = CHECK_DISPLAY[outcome];
        const { icon: Icon, text } = TONE_STYLES[tone];
        return (
          <li key={gate} className="flex items-start gap-2">
            <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${text}`} />
            <span className="wrap-anywhere">
              <span className="sr-only">{label}: </span>
              {detail}
            </span>
          </li>
        );
      })}
    </ul>
    {missing.length + notes.length > 0 && (
      <ul className="flex list-disc flex-col gap-1 pl-5 text-soft wrap-anywhere">
        {[...missing, ...notes].map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
    )}
  </div>
);
