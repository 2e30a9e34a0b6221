/**
 * Loaded into the masters of a demo before the command itself, and into no other: the demo tells a master to lie, and only
 * then is the rest loaded.
 */
import { z } from "zod";
import { LIE_NAMES } from "./lies.ts";

const orderSchema = z.object({ lie: z.enum(LIE_NAMES), configFile: z.string() });

process.on("message", (order) => {
  const checked = orderSchema.safeParse(order);
  if (!checked.success) return;
  const { lie: name, configFile } = checked.data;
  void import("./liar.ts").then(({ lie }) =>
    lie(name, configFile, (confession) => process.send?.(confession)),
  );
});
// It alone keeps no process running.
process.channel?.unref();
