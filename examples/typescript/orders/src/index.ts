// The methods of orders.v1.Store. The nodes have checked a method's access rule before it runs.
export { listProducts, putProduct } from "./catalog";
export { abandon, checkout, getOrder, listOrders } from "./orders";
export { charge, receiveEvent, reverse } from "./payments";
