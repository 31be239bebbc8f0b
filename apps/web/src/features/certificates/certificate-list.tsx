import { Help } from '../../components/help';
import { DataTable } from '../../ui/data-table';
import { Countdown, FingerprintText } from './certificate-facts';
import {
  CERTIFICATE_USAGES,
  describeRenewalMode,
  getExpiryAdvice,
  getExpiryTone,
  type ReplicaCertificate,
} from './describe-expiry';

type CertificateListProps = { readonly certificates: readonly ReplicaCertificate[]; readonly nowMs: number };

const getName = ({ use, replica }: ReplicaCertificate): string => `${CERTIFICATE_USAGES[use].name} of ${replica}`;

/** Lists the replicas' certificates in the given order. A certificate that expires soon also shows what to do. */
export const CertificateList = ({ certificates, nowMs }: CertificateListProps) => (
  <DataTable
    label="Certificates"
    isWide
    rows={certificates}
    getRowId={({ replica, use, fingerprint }) => `${replica} ${use} ${fingerprint}`}
    columns={[
      {
        header: 'Certificate',
        cell: (certificate) => (
          <span className="whitespace-nowrap">
            <span className="font-medium">{certificate.replica}</span> {CERTIFICATE_USAGES[certificate.use].name}{' '}
            <Help topic={getName(certificate)} text={CERTIFICATE_USAGES[certificate.use].purpose} />
          </span>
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
        cell: (certificate) => {
          const remainingMs = Date.parse(certificate.notAfter) - nowMs;
          const isValid = getExpiryTone(certificate, remainingMs) === 'ok';
          return isValid ? describeRenewalMode(certificate) : getExpiryAdvice(certificate, remainingMs);
        },
      },
      { header: 'Hostnames and IPs', truncate: 'normal', cell: ({ hosts }) => hosts.join(', ') || 'None' },
      {
        header: 'Fingerprint',
        cell: (certificate) => <FingerprintText certificate={certificate} certificateName={getName(certificate)} />,
      },
    ]}
    rowProps={(certificate) => ({ 'aria-label': getName(certificate) })}
  />
);
