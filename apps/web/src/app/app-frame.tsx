import type { RoleHolder } from '@quorate/core/access/project-access';
import { canManageProject } from '@quorate/core/access/project-access';
import type { AccessRule, Role } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import type { ReactNode } from 'react';
import { useNow } from '../components/clock';
import { IncidentMessage } from '../components/incident';
import { type CurrentUser, type PageContext, PageContextProvider } from '../components/page-context';
import { SUSPENSION_CODES, SuspendedBanner } from '../components/suspended-banner';
import { UnconfirmedChangesBanner } from '../components/unconfirmed-changes-banner';
import { getReadBlockedReason, getWriteBlockedReason, isStaleStatus } from '../lib/live/freshness';
import { useLive } from '../lib/live/live-context';
import { useProject, useRoles } from '../lib/project-context';
import { useCurrentUser } from '../lib/session/session-context';
import { useDocumentTitle } from '../lib/use-document-title';
import { ViewName } from '../ui/panel';
import { ClusterFailure } from './shell/cluster-failure';
import { toDocumentTitle } from './shell/document-title';
import { PageHeader, useCurrentView } from './shell/page-header';
import { PageSkeleton } from './shell/page-skeleton';
import { QuorumBanner, ReadOnlyBanner, RestoreBanner, StaleBanner } from './shell/status-banner';
import { useFault } from './shell/use-fault';

type AppFrameProps = {
  /** The title of the browser tab. It is also the heading, unless the page is one of several tabs. */
  readonly title: string;
  /** A `Help` icon next to the heading. */
  readonly help?: ReactNode;
  /** Renders page-level buttons next to the heading. */
  readonly actions?: (page: PageContext) => ReactNode;
  /** Set this if the page renders its own `h1`. */
  readonly ownHeading?: boolean;
  /** Set this for a page below a list, such as one pool. It shows `title` and a link to the list, and no tabs. */
  readonly isDetail?: boolean;
  /** Set this if the page shows incidents itself, so that the status line omits them. */
  readonly showsIncidents?: boolean;
  /** The health checks for which the page has its own status messages. The status line omits their incidents. */
  readonly ownCodes?: readonly string[];
  readonly children: (page: PageContext) => ReactNode;
};

/**
 * The common frame of a page: the heading, the status messages, and a placeholder until the first cluster status
 * arrives. It passes the live status and the user's permissions to its children. See apps/web/README.md.
 */
export const AppFrame = (props: AppFrameProps) => {
  const { title, help, actions, ownHeading, isDetail = false, showsIncidents, ownCodes = [], children } = props;
  const view = useCurrentView()?.view;
  const { status, failure, connection, retry } = useLive();
  const currentUser = useCurrentUser();
  const roles = useRoles();
  const pageProject = useProject();
  const nowMs = useNow();
  const fault = useFault();
  useDocumentTitle(toDocumentTitle(title, status?.quorum));
  if (!status) return failure ? <ClusterFailure failure={failure} onRetry={retry} /> : <PageSkeleton title={title} />;
  const isStale = isStaleStatus({ status, connection, nowMs });
  const writeBlockedReason = getWriteBlockedReason(status);
  const page: PageContext = {
    status,
    isStale,
    disabledReason: writeBlockedReason,
    disabledReasonFor: (rule, project) =>
      writeBlockedReason ??
      (rule === 'developer'
        ? getProjectDeniedReason(roles, project ?? pageProject)
        : getRoleDeniedReason(currentUser, rule, status.admissionRole)),
    readBlockedReason: getReadBlockedReason(status),
    currentUser,
  };
  return (
    <PageContextProvider value={page}>
      {fault === 'restore' && <RestoreBanner />}
      {fault === 'stale' && <StaleBanner status={status} failure={failure} />}
      {fault === 'quorum' && (currentUser.role === 'member' ? <ReadOnlyBanner /> : <QuorumBanner status={status} />)}
      {fault === null &&
        !showsIncidents &&
        status.incidents
          .filter(({ code }) => !SUSPENSION_CODES.includes(code) && !ownCodes.includes(code))
          .map((incident, order) => <IncidentMessage key={incident.id} incident={incident} order={order} />)}
      {fault === null && <SuspendedBanner healthChecks={status.healthChecks} />}
      <UnconfirmedChangesBanner />
      {!ownHeading && <PageHeader title={title} help={help} isDetail={isDetail} actions={actions?.(page)} />}
      <div className={`flex min-w-0 flex-col gap-3 ${isStale ? 'grayscale' : ''}`}>
        <ViewName value={ownHeading || isDetail ? null : (view?.label ?? null)}>{children(page)}</ViewName>
      </div>
    </PageContextProvider>
  );
};

/** While all projects are shown (`project` is null), the developer role in any project is enough. */
const getProjectDeniedReason = (roles: RoleHolder, project: string | null): string | null => {
  const ownProjects = Object.keys(roles.projectRoles ?? {});
  const candidates = project === null ? ownProjects : [project];
  if (roleAllows(roles.role, 'operator') || candidates.some((name) => canManageProject(roles, name))) return null;
  if (roles.role === 'viewer' && ownProjects.length === 0)
    return 'Your role is viewer. This action requires the operator role.';
  return `This action requires the developer role in ${project === null ? 'a project' : `project ${project}`}.`;
};

const getRoleDeniedReason = (currentUser: CurrentUser, rule: AccessRule, admissionRole: Role): string | null => {
  if (roleAllows(currentUser.role, rule, admissionRole)) return null;
  const needsAdmin = (rule === 'admission' ? admissionRole : rule) === 'admin';
  const explanation =
    rule === 'admission' && needsAdmin
      ? ', because control of a cluster host is equivalent to administrator access'
      : '';
  return `Your role is ${currentUser.role}. This action requires the ${needsAdmin ? 'admin' : 'operator'} role${explanation}.`;
};
