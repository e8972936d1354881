// Converts the data of version 1 for application.ts. The next `cairn freeze` writes this file anew.
import previous from "../frozen/1/src/application.ts";
import application from "./application.ts";

export default application.upgradeFrom(previous, {
  shipments: (shipment) => ({ ...shipment, urgent: false }),
});
