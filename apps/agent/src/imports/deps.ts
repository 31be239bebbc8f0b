import type { FirmwareVolumeKind } from '@quorate/core/vms/firmware';
import type { ReceiveRequest } from '@quorate/core/vms/vm-import-calls';
import type { FirmwareService } from '../firmware/service';
import type { PoolDriver, Workspace } from '../pools/driver';
import type { Charge } from '../pools/import-files';
import type { Pools } from '../pools/service';
import type { FirmwareResult } from './firmware-results';

export type ImportDeps = {
  readonly pools: Pools;
  readonly firmwareService: Pick<FirmwareService, 'importState'>;
};

/** What the import of one part works with. */
export type PartContext = ImportDeps &
  Pick<ReceiveRequest, 'firmware'> & {
    readonly searchPath: string;
    /** A private directory for sockets. */
    readonly scratch: string;
    readonly driver: PoolDriver;
    readonly workspace: Workspace;
    readonly charge: Charge;
    /** The files and directories in the pool that must not look abandoned to other nodes. */
    readonly temporaryPaths: Set<string>;
    readonly signal: AbortSignal;
    readonly report: (message: string, percent?: number) => void;
    /** Stores the result of each conversion of firmware state. */
    readonly onFirmware: (kind: FirmwareVolumeKind, result: FirmwareResult) => Promise<void>;
  };
