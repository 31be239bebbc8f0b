/**
 * Reads the variable store of EDK II firmware (OVMF), copies its variables, and adds certificates to it. The layout is
 * defined in EDK II's MdeModulePkg/Include/Guid/VariableFormat.h, and signature lists in the UEFI specification, section
 * 32.4.1.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { MICROSOFT_2023_CERTIFICATES } from './microsoft-certificates';

/** Encodes a GUID as UEFI stores it, with the first three groups in little-endian order. */
const encodeGuid = (guid: string): Buffer =>
  Buffer.concat(
    guid
      .split('-')
      .map((group, index) => (index < 3 ? Buffer.from(group, 'hex').reverse() : Buffer.from(group, 'hex'))),
  );

const AUTHENTICATED_STORE = encodeGuid('aaf32c78-947b-439a-a180-2e144ec37792');
const X509_SIGNATURE_TYPE = encodeGuid('a5c059a1-94e4-4aa7-87b5-ab155c2bf072');
const MICROSOFT_OWNER = encodeGuid('77fa9abd-0359-4d32-bd60-28f4e78f784b');

const VOLUME_HEADER_LENGTH_OFFSET = 48;
const STORE_HEADER = { sizeOffset: 16, bytes: 28 };
const VARIABLE_HEADER = { stateOffset: 2, nameSizeOffset: 36, dataSizeOffset: 40, vendorOffset: 44, bytes: 60 };
/** The largest builds reserve 256 KiB for variables. */
const MAX_IMPORTED_STORE_BYTES = 4 * 2 ** 20;
const VARIABLE_START = 0x55aa;
const STATE = { added: 0x3f, beingReplaced: 0x3e, deleted: 0x3c };
/** The value of flash memory that has not been written. */
const ERASED = 0xff;

/** A variable that has not been deleted. `offset` is the position of its header in the store. */
export type UefiVariable = { readonly name: string; readonly data: Buffer; readonly offset: number };

const invalidStore = (reason: string): AppError =>
  new AppError('IMAGE_INVALID', { message: `the UEFI variable store ${reason}` });

/** Returns the range that the store occupies in the firmware volume, or null if the format is unknown. */
const readStoreHeader = (store: Buffer): { readonly start: number; readonly end: number } | null => {
  const start = store.length < VOLUME_HEADER_LENGTH_OFFSET + 2 ? 0 : store.readUInt16LE(VOLUME_HEADER_LENGTH_OFFSET);
  const header = store.subarray(start, start + STORE_HEADER.bytes);
  if (header.length < STORE_HEADER.bytes || !header.subarray(0, 16).equals(AUTHENTICATED_STORE)) return null;
  return { start, end: Math.min(store.length, start + header.readUInt32LE(STORE_HEADER.sizeOffset)) };
};

/** Returns the variables, the old copies of interrupted updates, and the range of free space that follows them. */
const parseStore = (store: Buffer) => {
  const header = readStoreHeader(store);
  if (header === null) throw invalidStore('has an unknown format');
  const { start, end } = header;
  const variables: UefiVariable[] = [];
  const beingReplaced: UefiVariable[] = [];
  let offset = start + STORE_HEADER.bytes;
  while (offset + VARIABLE_HEADER.bytes <= end && store.readUInt16LE(offset) === VARIABLE_START) {
    const nameStart = offset + VARIABLE_HEADER.bytes;
    const dataStart = nameStart + store.readUInt32LE(offset + VARIABLE_HEADER.nameSizeOffset);
    const dataEnd = dataStart + store.readUInt32LE(offset + VARIABLE_HEADER.dataSizeOffset);
    const state = store[offset + VARIABLE_HEADER.stateOffset];
    if (state === STATE.added || state === STATE.beingReplaced) {
      const name = store.toString('utf16le', nameStart, dataStart - 2);
      (state === STATE.added ? variables : beingReplaced).push({
        name,
        data: store.subarray(dataStart, dataEnd),
        offset,
      });
    }
    offset = Math.ceil(dataEnd / 4) * 4;
  }
  return { variables, beingReplaced, freeStart: offset, freeEnd: end };
};

/** Returns the variables in a raw store. Throws `IMAGE_INVALID` if the store has another format. */
export const listUefiVariables = (store: Buffer): readonly UefiVariable[] => parseStore(store).variables;

/** Returns true if firmware with this store boots only signed boot loaders. */
export const enforcesSecureBoot = (store: Buffer): boolean => {
  const variables = listUefiVariables(store);
  const isTurnedOff = variables.some(({ name, data }) => name === 'SecureBootEnable' && data[0] === 0);
  return variables.some(({ name }) => name === 'PK') && !isTurnedOff;
};

/** Returns the header, name and data of each current variable of an untrusted store. */
const listRecords = (store: Buffer): Buffer[] => {
  const { variables, beingReplaced, freeEnd } = parseStore(store);
  const records = new Map<string, Buffer>();
  // An old copy is valid only if its replacement was not written.
  for (const { offset } of [...beingReplaced, ...variables]) {
    const nameBytes = store.readUInt32LE(offset + VARIABLE_HEADER.nameSizeOffset);
    const dataStart = offset + VARIABLE_HEADER.bytes + nameBytes;
    const dataEnd = dataStart + store.readUInt32LE(offset + VARIABLE_HEADER.dataSizeOffset);
    if (nameBytes < 2 || nameBytes % 2 !== 0 || dataEnd > freeEnd) throw invalidStore('is corrupt');
    const record = Buffer.from(store.subarray(offset, dataEnd));
    record[VARIABLE_HEADER.stateOffset] = STATE.added;
    records.set(store.toString('latin1', offset + VARIABLE_HEADER.vendorOffset, dataStart), record);
  }
  return [...records.values()];
};

/**
 * Returns a copy of `template` that has exactly the variables of `source`, which is untrusted and can have another size.
 *
 * @throws AppError `IMAGE_INVALID` if the source has another format, is corrupt, or does not fit.
 */
export const copyUefiVariables = (source: Buffer, template: Buffer): Buffer => {
  const sourceHeader = readStoreHeader(source);
  if (sourceHeader !== null && sourceHeader.end > MAX_IMPORTED_STORE_BYTES) throw invalidStore('is too large');
  const records = listRecords(source);
  const header = readStoreHeader(template);
  // The template for aarch64 can be blank, because that firmware formats it. All of its builds have the same layout.
  if (header === null) return Buffer.concat([source], template.length);
  const store = Buffer.from(template);
  let offset = header.start + STORE_HEADER.bytes;
  store.fill(ERASED, offset, header.end);
  for (const record of records) {
    if (offset + record.length > header.end) throw invalidStore("does not fit into the store of this host's firmware");
    record.copy(store, offset);
    offset = Math.ceil((offset + record.length) / 4) * 4;
  }
  return store;
};

const toSignatureList = (certificate: Buffer): Buffer => {
  const signatureBytes = MICROSOFT_OWNER.length + certificate.length;
  // The sizes are those of the whole list, of an optional header that X.509 lists do not have, and of one signature.
  const sizes = Buffer.alloc(12);
  sizes.writeUInt32LE(X509_SIGNATURE_TYPE.length + sizes.length + signatureBytes, 0);
  sizes.writeUInt32LE(signatureBytes, 8);
  return Buffer.concat([X509_SIGNATURE_TYPE, sizes, MICROSOFT_OWNER, certificate]);
};

/** Updates a variable as the firmware does: it writes a new copy to the free space and marks the old one as deleted. */
const addCertificates = (store: Buffer, name: string, certificates: readonly Buffer[]): void => {
  const { variables, freeStart, freeEnd } = parseStore(store);
  const variable = variables.find((entry) => entry.name === name);
  if (variable === undefined) throw invalidStore(`has no variable ${name}, so its Secure Boot keys are not enrolled`);
  const { data, offset } = variable;
  const added = Buffer.concat(certificates.filter((certificate) => !data.includes(certificate)).map(toSignatureList));
  if (added.length === 0) return;
  const headerAndName = store.subarray(offset, offset + VARIABLE_HEADER.bytes + 2 * (name.length + 1));
  const updated = Buffer.concat([headerAndName, data, added]);
  updated.writeUInt32LE(data.length + added.length, VARIABLE_HEADER.dataSizeOffset);
  if (freeStart + updated.length > freeEnd) throw invalidStore('is full');
  updated.copy(store, freeStart);
  store[offset + VARIABLE_HEADER.stateOffset] = STATE.deleted;
};

/**
 * Returns a copy of a template with enrolled keys that also has Microsoft's certificates of 2023.
 *
 * @throws AppError `IMAGE_INVALID` if the template has another format, no keys or no free space.
 */
export const withCurrentCertificates = (template: Buffer): Buffer => {
  const store = Buffer.from(template);
  for (const [name, certificates] of Object.entries(MICROSOFT_2023_CERTIFICATES))
    addCertificates(store, name, certificates);
  return store;
};

/**
 * Returns a copy of a store in which the firmware's own Secure Boot switch has this value, or null if the store needs no
 * change. Choosing another build is not enough: Debian 12's build "without Secure Boot" also enforces enrolled keys.
 *
 * @throws AppError `IMAGE_INVALID` if Secure Boot is requested and the store cannot enforce it.
 */
export const withSecureBoot = (original: Buffer, isEnabled: boolean): Buffer | null => {
  const store = Buffer.from(original);
  // Firmware formats a store that it does not recognize, and then has no keys.
  const variables = readStoreHeader(store) === null ? [] : listUefiVariables(store);
  if (isEnabled && !variables.some(({ name }) => name === 'PK'))
    throw new AppError('IMAGE_INVALID', {
      message: 'Secure Boot cannot be enforced, because the UEFI variables of the VM contain no platform key (PK)',
      hint: 'Revert to a snapshot that has the key. Or start the VM with Secure Boot off, and enroll keys in the guest.',
    });
  const value = isEnabled ? 1 : 0;
  const switches = variables.filter(({ name, data }) => name === 'SecureBootEnable' && data[0] !== value);
  for (const { data } of switches) data[0] = value;
  return switches.length === 0 ? null : store;
};
