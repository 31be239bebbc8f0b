'use client';

import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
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
  return (
    <>
      <Notice tone="warning" role="status" title="Shown only once">
        <p>
          Anyone who has the invitation can join a host to this cluster. Copy it now, because it cannot be displayed
          again. If you lose the invitation, revoke it and create a new one.
        </p>
      </Notice>
      <div>
        <Segmented label="Invitation format" segments={FORMATS} value={format} onChange={setFormat} />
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
          <CopyBlock label="Invitation" hint="for the installer or the setup page" text={issued.invitation} />
          <CopyBlock label="Join command" hint="run as root on the new host" text={issued.joinCommand} />
          {issued.installCommand !== null && (
            <CopyBlock
              label="Install and join command"
              hint="installs Quorate from this replica, then joins the cluster"
              text={issued.installCommand}
            />
          )}
          <p className="text-xs text-soft">
            {issued.installCommand === null && 'Quorate must already be installed on the host. '}The command runs
            preflight checks and makes no changes if a check fails. Add <Code>--check-only</Code> to run only the
            checks. While the command runs, other users of the host can see the invitation in the process list. To avoid
            this, use the Manual format.
          </p>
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
            The token is written to a file that only root can read, and the file is deleted after use. Anyone who can
            read the host's user-data can also read the token, so choose a short expiration time. Each host uses its
            hostname as its replica name.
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
          <CopyBlock label="Replica URLs" hint="--cp-url" text={issued.replicaUrls.join(',')} />
          <CopyBlock label="CA fingerprint" hint="--ca-fingerprint" text={issued.caFingerprint} />
        </>
      );
  }
};

const Code = ({ children }: { readonly children: string }) => (
  <code className="rounded-sm bg-raised px-1 font-mono">{children}</code>
);
