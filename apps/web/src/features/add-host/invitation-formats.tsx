import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import { parseInvitation } from '@quorate/core/join/invitation';
import { useState } from 'react';
import { QrCode } from '../../components/qr-code';
import { CopyBlock } from '../../ui/copy-block';
import { Notice } from '../../ui/notice';
import { type Segment, Segmented } from '../../ui/segmented';
import { buildCloudInit } from './cloud-init';

const FORMATS = [
  { value: 'command', label: 'Command' },
  { value: 'cloud-init', label: 'cloud-init' },
  { value: 'qr', label: 'QR code' },
  { value: 'parts', label: 'Manual' },
] as const satisfies readonly Segment<string>[];
type Format = (typeof FORMATS)[number]['value'];

/**
 * Shows a new invitation as a command, cloud-init user-data, a QR code or separate values. This is the only time that
 * the secret is shown.
 */
export const InvitationFormats = ({ issued }: { readonly issued: CreateJoinTokenOutput }) => {
  const [format, setFormat] = useState<Format>('command');
  const { role, vms, witness } = parseInvitation(issued.invitation);
  // Only the invitation itself carries these roles.
  const hasRole = role !== undefined || vms !== undefined || witness !== undefined;
  const formats = FORMATS.filter(({ value }) => !hasRole || value === 'command' || value === 'qr');
  return (
    <>
      <Notice tone="warning" role="status" title="Shown only once. Anyone who has the invitation can join a host." />
      <div>
        <Segmented<Format> label="Invitation format" segments={formats} value={format} onChange={setFormat} />
      </div>
      <FormatView format={format} issued={issued} />
    </>
  );
};

const FormatView = ({ format, issued }: { readonly format: Format; readonly issued: CreateJoinTokenOutput }) => {
  switch (format) {
    case 'command':
      return (
        <>
          {issued.installCommand !== null && (
            <CopyBlock label="Install and join command" hint="run on a blank host" text={issued.installCommand} />
          )}
          <CopyBlock label="Join command" hint="if Quorate is already installed" text={issued.joinCommand} />
          <CopyBlock label="Invitation" hint="for the installer or the setup page" text={issued.invitation} />
          <p className="text-xs text-soft">While a command runs, other users of the host can see the invitation.</p>
        </>
      );
    case 'cloud-init':
      return (
        <>
          <CopyBlock
            label="cloud-init user-data"
            hint="for an image with Quorate installed"
            text={buildCloudInit(issued)}
          />
          <p className="text-xs text-soft">
            Anyone who can read the host's user-data can read the token, so choose a short expiration time.
          </p>
        </>
      );
    case 'qr':
      return (
        <>
          <QrCode size="large" text={issued.invitation} label="the invitation shown below" />
          <CopyBlock
            label="Invitation"
            hint="the content of the QR code, for quorated join --invite"
            text={issued.invitation}
          />
        </>
      );
    case 'parts':
      return (
        <>
          <CopyBlock
            label="Token"
            hint="save to a file with mode 0600 and pass it with --token-path"
            text={issued.plaintext}
          />
          <CopyBlock label="Cluster URLs" hint="--cp-url" text={issued.replicaUrls.join(',')} />
          <CopyBlock label="CA fingerprint" hint="--ca-fingerprint" text={issued.caFingerprint} />
        </>
      );
  }
};
