import { useMutation, useQuery } from '@tanstack/react-query';
import { Play } from 'lucide-react';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { type ApplyProgress, applyInRounds } from '../../lib/apply-manifest';
import { useRefreshCompute, useSafety } from '../../lib/compute-queries';
import { useProject } from '../../lib/project-context';
import { LIVE } from '../../lib/query-options';
import { findResource } from '../../lib/resources';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { buildExampleDocuments, LAB_RESOURCES } from './example-application';

const IN_DEFAULT_PROJECT = { context: { project: 'default' } };

/** Offers to apply the example application, if the cluster has no VMs and has the image and the pool of the lab. */
export const ExampleOffer = () => {
  const { disabledReasonFor } = usePageContext();
  const { report } = useSafety();
  const project = useProject();
  const isEmpty = report?.setup?.hasVms === false && report.setup.hasSharedPool;
  const isLab = useHasLabResources(isEmpty && (project === null || project === 'default'));
  const apply = useApplyExample((report?.hosts ?? []).flatMap(({ name, isNode }) => (isNode ? [name] : [])));
  if (apply.isIdle && !isLab) return null;
  const guide = (
    <DocumentLink to="getting-started/quick-start" className="underline underline-offset-4">
      quick start
    </DocumentLink>
  );
  if (apply.data?.state === 'done')
    return (
      <Notice tone="ok" role="status" title="The example application was created">
        <p>Next, back up demo-web and kill its host, as the {guide} describes.</p>
      </Notice>
    );
  const button = (
    <Button
      variant="primary"
      icon={Play}
      busy={apply.isPending}
      disabledReason={disabledReasonFor('developer', 'default')}
      onClick={() => apply.mutate()}
    >
      Start the example
    </Button>
  );
  return (
    <>
      <Notice tone="info" title="Try an example application" actions={button}>
        <p>
          Create a highly available web server, a worker without HA and a backup policy. The {guide} uses them to show a
          failover and a restore.
        </p>
      </Notice>
      {apply.error && <FailureNotice failure={toApiFailure(apply.error)} errorTitle={ERROR_TITLE} />}
      {apply.data && (
        <Notice tone="critical" role="alert" title={ERROR_TITLE}>
          {listProblems(apply.data).map((problem) => (
            <p key={problem}>{problem}</p>
          ))}
        </Notice>
      )}
    </>
  );
};

const ERROR_TITLE = 'The example application could not be created';

const listProblems = ({ problems, resources }: ApplyProgress): string[] => [
  ...new Set(problems.map(({ path, message }) => `${path.join('.')}: ${message}`)),
  ...resources.flatMap(({ name, state, message }) => (state === 'failed' ? [`${name}: ${message ?? 'failed'}`] : [])),
];

/** The lab adds its image in the background, so the lists are live. */
const useHasLabResources = (enabled: boolean): boolean => {
  const trpc = useTRPC();
  const images = useQuery(trpc.images.list.queryOptions(undefined, { enabled, ...LIVE })).data?.items;
  const hasImage = enabled && findResource(images, LAB_RESOURCES.image)?.status.phase === 'ready';
  const pools = useQuery(trpc.pools.list.queryOptions(undefined, { enabled: hasImage })).data?.items;
  return hasImage && findResource(pools, LAB_RESOURCES.pool)?.spec.shared === true;
};

/** Each round plans the manifest again, so a repeated request needs no idempotency key. */
const useApplyExample = (nodes: readonly string[]) => {
  const api = useApi();
  const refresh = useRefreshCompute();
  return useMutation({
    retry: false,
    mutationFn: async () => {
      const input = { documents: buildExampleDocuments(nodes), set: 'demo' };
      const plan = await api.manifests.plan.mutate(input, IN_DEFAULT_PROJECT);
      return applyInRounds({
        planned: plan.resources,
        requestRound: (submitted) => api.manifests.applyRound.mutate({ ...input, submitted }, IN_DEFAULT_PROJECT),
        onProgress: refresh,
        shouldContinue: () => true,
      });
    },
  });
};
