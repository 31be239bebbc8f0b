/**
 * The identifiers by which a BMC is matched to its host: `uuid:` with the system UUID, and `board:` with the serial number
 * of the mainboard. The product's serial number is not used, because the servers of one chassis can share it.
 */

/** What firmware reports if the manufacturer has not set a value. */
const PLACEHOLDER = /^(.)\1*$|^0?123456789|^03000200040005000006000700080009$|^12345678123456789/;

/** Returns the identifiers for the given values, without missing values and placeholders. */
export const toHardwareIds = (values: {
  readonly uuid?: string | null | undefined;
  readonly boardSerial?: string | null | undefined;
}): string[] => {
  const uuid = values.uuid?.replaceAll(/[\s-]/g, '').toLowerCase() ?? '';
  const serial = values.boardSerial?.trim().toUpperCase() ?? '';
  return [
    ...(/^[0-9a-f]{32}$/.test(uuid) && !PLACEHOLDER.test(uuid) ? [`uuid:${uuid}`] : []),
    ...(/^(?=.*\d)[\w./-]{6,64}$/.test(serial) && !PLACEHOLDER.test(serial) ? [`board:${serial}`] : []),
  ];
};

/** Returns the identifiers for a BMC's UUID in each byte order that BMCs use: RFC 4122, SMBIOS and IPMI. */
export const toBmcUuidIds = (uuid: string): string[] => {
  const bytes = uuid.match(/[0-9a-f]{2}/gi) ?? [];
  const reverse = (start: number, end: number) => bytes.slice(start, end).reverse();
  const orders = [bytes, [...reverse(0, 4), ...reverse(4, 6), ...reverse(6, 8), ...bytes.slice(8)], reverse(0, 16)];
  const ids = orders.map((order) => toHardwareIds({ uuid: order.join('') }));
  return ids.some(({ length }) => length === 0) ? [] : ids.flat();
};
