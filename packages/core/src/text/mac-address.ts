/** MAC addresses as other tools print them. */
import * as z from 'zod';

/** Linux uses colons, Windows uses hyphens, Cisco uses dots, and Hyper-V and VirtualBox use no separators. */
const MAC_FORMS =
  /^([0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}|[0-9a-fA-F]{2}(-[0-9a-fA-F]{2}){5}|[0-9a-fA-F]{4}(\.[0-9a-fA-F]{4}){2}|[0-9a-fA-F]{12})$/;
const MESSAGE = 'must be a unicast MAC address, such as 52:54:00:12:34:56';

/** Accepts a unicast MAC address in any common form. The result is in lowercase with colons. */
export const UnicastMacSchema = z
  .string()
  .regex(MAC_FORMS, { error: MESSAGE, abort: true })
  .overwrite(
    (text) =>
      text
        .toLowerCase()
        .match(/[0-9a-f]{2}/g)
        ?.join(':') ?? text,
  )
  .refine((mac) => /^.[02468ace]/.test(mac), MESSAGE);
