'use client';

import { roleAllows } from '@quorate/core/access/role-allows';
import { useSearchParams } from 'next/navigation';
import type { PageContext } from '../../components/page-context';
import { PageTabs } from '../../components/page-tabs';
import { AuditPanel } from '../../features/audit/audit-panel';
import { EventLogPanel } from '../../features/events/event-log-panel';
import { TimelinePanel } from '../../features/events/timeline/timeline-panel';
import { Notice } from '../../ui/notice';
import { AppFrame } from '../app-frame';

const tabs = [
  { tab: null, href: '/events', label: 'Events' },
  { tab: 'timeline', href: '/events?tab=timeline', label: 'Timeline' },
  { tab: 'audit', href: '/events?tab=audit', label: 'Audit log' },
] as const;

/** The Events page, with tabs for the event log, the timeline and the audit log. */
export const EventsRoute = () => (
  <AppFrame title="Events" description="View cluster events, the history of leader changes, and the audit log.">
    {(page) => <EventsPage page={page} />}
  </AppFrame>
);

const EventsPage = ({ page }: { readonly page: PageContext }) => {
  const requestedTab = useSearchParams().get('tab');
  const tab = tabs.find((candidate) => candidate.tab === requestedTab)?.tab ?? null;
  return (
    <>
      <PageTabs
        label="Events"
        tabs={tabs.map(({ href, label, tab: name }) => ({ href, label, isCurrent: name === tab }))}
      />
      {tab === null && <EventLogPanel />}
      {tab === 'timeline' && <TimelinePanel />}
      {tab === 'audit' &&
        (roleAllows(page.currentUser.role, 'operator') ? <AuditPanel /> : <AuditAccessNotice page={page} />)}
    </>
  );
};

const AuditAccessNotice = ({ page }: { readonly page: PageContext }) => (
  <Notice tone="info" title="The audit log requires the operator or admin role">
    <p>
      Your role is {page.currentUser.role}. The audit log shows who made each change and from which IP address, so
      access is restricted. An administrator can change your role on the Access control page.
    </p>
  </Notice>
);
