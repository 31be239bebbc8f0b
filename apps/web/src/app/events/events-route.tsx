'use client';

import { roleAllows } from '@quorate/core/access/role-allows';
import { useSearchParams } from 'next/navigation';
import type { Frame } from '../../components/frame';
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

/** What happened, and who asked for it. */
export const EventsRoute = () => (
  <AppFrame title="Events" description="View cluster events, the history of leader changes, and the audit log.">
    {(frame) => <EventsPage frame={frame} />}
  </AppFrame>
);

const EventsPage = ({ frame }: { readonly frame: Frame }) => {
  const asked = useSearchParams().get('tab');
  const tab = tabs.find((one) => one.tab === asked)?.tab ?? null;
  return (
    <>
      <PageTabs
        label="Events"
        tabs={tabs.map(({ href, label, tab: own }) => ({ href, label, isCurrent: own === tab }))}
      />
      {tab === null && <EventLogPanel />}
      {tab === 'timeline' && <TimelinePanel />}
      {tab === 'audit' && (roleAllows(frame.reader.role, 'operator') ? <AuditPanel /> : <AuditRefusal frame={frame} />)}
    </>
  );
};

const AuditRefusal = ({ frame }: { readonly frame: Frame }) => (
  <Notice tone="info" title="The audit log requires the operator or admin role">
    <p>
      Your role is {frame.reader.role}. The audit log shows who made each change and from which IP address, so access is
      restricted. An administrator can change your role on the Access control page.
    </p>
  </Notice>
);
