/**
 * The backup browser. It lists the records in a cluster backup by type, and compares them with the live data or another
 * backup. It only reads; the page passes in the dialog that restores records. The state is stored in the URL, so that a
 * view can be reloaded and shared.
 */

import { roleAllows } from '@quorate/core/access/role-allows';
import type { ReactNode } from 'react';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { pageLink } from '../../lib/page-link';
import { useQueryParams } from '../../lib/use-query-params';
import { Notice } from '../../ui/notice';
import { type BrowseParams, readBrowseParams, toQueryChanges } from './browse-params';
import type { RestoreDialogComponent } from './restore-dialog-types';
import { SnapshotContents } from './snapshot-contents';
import { SnapshotHeader } from './snapshot-header';

type BrowseViewProps = {
  /** The dialog that restores records, or null if the page has none. */
  readonly restoreDialog: RestoreDialogComponent;
};

/**
 * Renders the browser for the backup named in the URL, or a notice if the name is invalid or the user lacks the
 * operator role.
 */
export const BrowseView = ({ restoreDialog }: BrowseViewProps) => {
  const { currentUser } = usePageContext();
  const [query, updateSearchParams] = useQueryParams();
  const params = readBrowseParams(query);
  if (!roleAllows(currentUser.role, 'operator'))
    return (
      <UnavailableNotice title="Browsing backups requires the operator role">
        Your role is {currentUser.role}. A backup contains all records of the cluster. Ask an administrator for the
        operator role.
      </UnavailableNotice>
    );
  if (params === null)
    return (
      <UnavailableNotice title="Backup not found">
        A backup name consists of “quorate-”, a UTC timestamp and “.db”.
      </UnavailableNotice>
    );
  const updateParams = (changes: Partial<BrowseParams>): void => updateSearchParams(toQueryChanges(changes));
  return (
    <>
      <SnapshotHeader params={params} />
      <SnapshotContents key={params.snapshot} params={params} restoreDialog={restoreDialog} onChange={updateParams} />
    </>
  );
};

const UnavailableNotice = ({ title, children }: { readonly title: string; readonly children: ReactNode }) => (
  <Notice tone="neutral" title={title}>
    <p className="text-soft">{children}</p>
    <PageLink
      href={pageLink('/backups')}
      className="self-start underline decoration-field underline-offset-4 hover:text-ink"
    >
      View all backups
    </PageLink>
  </Notice>
);
