'use client';

import { NARROW, useMediaQuery } from '../../lib/use-media-query';
import { Fact } from '../../ui/fact';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { Countdown, FingerprintText, Hosts } from './certificate-facts';
import { endWords, type OwnedCertificate, renewalWords, useWords } from './plan-expiry';

type CertificateListProps = { readonly certificates: readonly OwnedCertificate[]; readonly nowMs: number };

/** All but the CA, what ends first on top: a table, or cards where there is no room for one. */
export const CertificateList = (props: CertificateListProps) =>
  useMediaQuery(NARROW) ? <Cards {...props} /> : <Rows {...props} />;

const keyOf = ({ replica, use, fingerprint }: OwnedCertificate): string => `${replica} ${use} ${fingerprint}`;
const leftMs = ({ notAfter }: OwnedCertificate, nowMs: number): number => Date.parse(notAfter) - nowMs;

const Rows = ({ certificates, nowMs }: CertificateListProps) => (
  <Table
    label="Certificates"
    head={
      <>
        <Head>Certificate</Head>
        <Head>Expires in</Head>
        <Head>Renewal</Head>
        <Head>Hostnames and IPs</Head>
        <Head>Fingerprint</Head>
      </>
    }
  >
    {certificates.map((certificate) => {
      const words = useWords[certificate.use];
      return (
        <tr
          key={keyOf(certificate)}
          aria-label={`${words.name} of ${certificate.replica}`}
          className="hover:bg-raised/50"
        >
          <RowHead>
            <span className="font-medium">{certificate.replica}</span> {words.name}
            <span className="block min-w-40 text-xs text-soft">{words.purpose}</span>
          </RowHead>
          <Cell>
            <Countdown certificate={certificate} nowMs={nowMs} />
          </Cell>
          <Cell>
            <span className="block min-w-40">
              {renewalWords(certificate)}
              <span className="block text-xs text-soft">{endWords(certificate, leftMs(certificate, nowMs))}</span>
            </span>
          </Cell>
          <Cell>
            <Hosts hosts={certificate.hosts} />
          </Cell>
          <Cell>
            <FingerprintText certificate={certificate} what={`${words.name} of ${certificate.replica}`} />
          </Cell>
        </tr>
      );
    })}
  </Table>
);

const Cards = ({ certificates, nowMs }: CertificateListProps) => (
  <ul aria-label="Certificates" className="flex flex-col divide-y divide-line">
    {certificates.map((certificate) => {
      const words = useWords[certificate.use];
      const name = `${words.name} of ${certificate.replica}`;
      return (
        <li key={keyOf(certificate)} aria-label={name} className="flex flex-col gap-3 p-4">
          <div className="flex items-start justify-between gap-3">
            <p>
              <span className="font-medium">{certificate.replica}</span> {words.name}
            </p>
            <Countdown certificate={certificate} nowMs={nowMs} />
          </div>
          <dl className="grid grid-cols-2 gap-x-4 gap-y-3">
            <Fact name="Purpose" wide>
              {words.purpose}
            </Fact>
            <Fact name="Renewal">{renewalWords(certificate)}</Fact>
            <Fact name="Fingerprint">
              <FingerprintText certificate={certificate} what={name} />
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
