'use client';

import { roleAllows } from '@quorate/core/access/role-allows';
import { useSearchParams } from 'next/navigation';
import type { PageContext } from '../../components/page-context';
import { AuditPanel } from '../../features/audit/audit-panel';
import { EventLogPanel } from '../../features/events/event-log-panel';
import { useProject } from '../../lib/project-context';
import { Notice } from '../../ui/notice';
import { AppFrame } from '../app-frame';

const TABS = ['audit'] as const;

/** The Events page, with tabs for the event log and the audit log. */
export const EventsRoute = () => <AppFrame title="Events">{(page) => <EventsPage page={page} />}</AppFrame>;

const EventsPage = ({ page }: { readonly page: PageContext }) => {
  const project = useProject();
  const requestedTab = useSearchParams().get('tab');
  const tab = TABS.find((candidate) => candidate === requestedTab) ?? null;
  return (
    <>
      {tab === null && <EventLogPanel key={project} />}
      {tab === 'audit' &&
        (roleAllows(page.currentUser.role, 'operator') ? <AuditPanel /> : <AuditAccessNotice page={page} />)}
    </>
  );
};

const AuditAccessNotice = ({ page }: { readonly page: PageContext }) => (
  <Notice tone="info" title="The audit log requires the operator or admin role">
    <p>
      Your role is {page.currentUser.role}. The audit log shows who made each change and from which IP address, so
      access is restricted. An administrator can change your role on the Access page.
    </p>
  </Notice>
);
