'use client';

/**
 * Looks into one snapshot: its records by kind, one by one, and what is different now or in another snapshot. Reads, and changes nothing; what brings
 * records back is given to it. What is looked at stands in the address, so that it can be reloaded and sent.
 */
import { roleAllows } from '@quorate/core/access/role-allows';
import type { ReactNode } from 'react';
import { useFrame } from '../../components/frame';
import { PageLink } from '../../components/page-link';
import { useAddressQuery } from '../../lib/use-address-query';
import { Notice } from '../../ui/notice';
import { type BrowseAddress, browseChanges, readBrowseAddress } from './browse-address';
import { OpenSnapshot } from './open-snapshot';
import type { RestorePart } from './restore-part';
import { SnapshotHead } from './snapshot-head';

type BrowseViewProps = { /** Brings records back; null: this page cannot. */ readonly restore: RestorePart };

export const BrowseView = ({ restore }: BrowseViewProps) => {
  const { reader } = useFrame();
  const [query, changeAddress] = useAddressQuery();
  const at = readBrowseAddress(query);
  if (!roleAllows(reader.role, 'operator'))
    return (
      <Stop title="Browsing backups requires the operator role">
        Your role is {reader.role}. A backup contains all records of the cluster. Ask an administrator for the operator
        role.
      </Stop>
    );
  if (at === null)
    return <Stop title="Backup not found">A backup name consists of “quorate-”, a UTC timestamp and “.db”.</Stop>;
  const change = (part: Partial<BrowseAddress>): void => changeAddress(browseChanges(part));
  return (
    <>
      <SnapshotHead at={at} />
      <OpenSnapshot key={at.snapshot} at={at} restore={restore} onChange={change} />
    </>
  );
};

const Stop = ({ title, children }: { readonly title: string; readonly children: ReactNode }) => (
  <Notice tone="neutral" title={title}>
    <p className="text-soft">{children}</p>
    <PageLink href="/backups" className="self-start underline decoration-field underline-offset-4 hover:text-ink">
      View all backups
    </PageLink>
  </Notice>
);
