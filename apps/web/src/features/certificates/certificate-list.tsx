'use client';

import { NARROW_SCREEN, useMediaQuery } from '../../lib/use-media-query';
import { DataTable } from '../../ui/data-table';
import { Fact } from '../../ui/fact';
import { Countdown, FingerprintText, Hosts } from './certificate-facts';
import { CERTIFICATE_USAGES, describeRenewalMode, getExpiryAdvice, type ReplicaCertificate } from './describe-expiry';

type CertificateListProps = { readonly certificates: readonly ReplicaCertificate[]; readonly nowMs: number };

/** Lists the replicas' certificates in the given order, as a table or, on narrow screens, as cards. */
export const CertificateList = (props: CertificateListProps) =>
  useMediaQuery(NARROW_SCREEN) ? <CertificateCards {...props} /> : <CertificateTable {...props} />;

const getKey = ({ replica, use, fingerprint }: ReplicaCertificate): string => `${replica} ${use} ${fingerprint}`;
const getRemainingMs = ({ notAfter }: ReplicaCertificate, nowMs: number): number => Date.parse(notAfter) - nowMs;

const getName = ({ use, replica }: ReplicaCertificate): string => `${CERTIFICATE_USAGES[use].name} of ${replica}`;

const CertificateTable = ({ certificates, nowMs }: CertificateListProps) => (
  <DataTable
    label="Certificates"
    rows={certificates}
    getRowId={getKey}
    columns={[
      {
        header: 'Certificate',
        cell: ({ replica, use }) => (
          <>
            <span className="font-medium">{replica}</span> {CERTIFICATE_USAGES[use].name}
            <span className="block min-w-40 text-xs text-soft">{CERTIFICATE_USAGES[use].purpose}</span>
          </>
        ),
        sortValue: ({ replica }) => replica,
      },
      {
        header: 'Expires in',
        cell: (certificate) => <Countdown certificate={certificate} nowMs={nowMs} />,
        sortValue: (certificate) => certificate.notAfter,
      },
      {
        header: 'Renewal',
        cell: (certificate) => (
          <span className="block min-w-40">
            {describeRenewalMode(certificate)}
            <span className="block text-xs text-soft">
              {getExpiryAdvice(certificate, getRemainingMs(certificate, nowMs))}
            </span>
          </span>
        ),
      },
      { header: 'Hostnames and IPs', cell: (certificate) => <Hosts hosts={certificate.hosts} /> },
      {
        header: 'Fingerprint',
        cell: (certificate) => <FingerprintText certificate={certificate} certificateName={getName(certificate)} />,
      },
    ]}
    rowProps={(certificate) => ({ 'aria-label': getName(certificate), className: 'hover:bg-raised/50' })}
  />
);

const CertificateCards = ({ certificates, nowMs }: CertificateListProps) => (
  <ul aria-label="Certificates" className="flex flex-col divide-y divide-line">
    {certificates.map((certificate) => {
      const usage = CERTIFICATE_USAGES[certificate.use];
      const name = getName(certificate);
      return (
        <li key={getKey(certificate)} aria-label={name} className="flex flex-col gap-3 p-4">
          <div className="flex items-start justify-between gap-3">
            <p>
              <span className="font-medium">{certificate.replica}</span> {usage.name}
            </p>
            <Countdown certificate={certificate} nowMs={nowMs} />
          </div>
          <dl className="grid grid-cols-2 gap-x-4 gap-y-3">
            <Fact name="Purpose" wide>
              {usage.purpose}
            </Fact>
            <Fact name="Renewal">{describeRenewalMode(certificate)}</Fact>
            <Fact name="Fingerprint">
              <FingerprintText certificate={certificate} certificateName={name} />
            </Fact>
            <Fact name="Hostnames and IPs" wide>
              <Hosts hosts={certificate.hosts} />
            </Fact>
          </dl>
        </li>
      );
    })}
  </ul>
);
